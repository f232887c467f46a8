// Commands that scan the table. They are atomic in MULTI and in scripts; KEYS, DBSIZE and SWAPDB always are.
#include <absl/functional/function_ref.h>

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/txn/errors.h"
#include "cmd/respgate/txn/key_scan.h"
#include "cmd/respgate/txn/name_records.h"

namespace cantle::respgate {

namespace {

// SCAN returns fewer keys than requested once it has read this many records.
constexpr size_t kScanEffort = 20'000;

KeyScan::Options scan_of(const View& view, uint8_t db, uint32_t from_hash = 0, uint32_t page_records = 1000) {
  return {db, !view.standalone, from_hash, page_records, false, view.standalone ? view.slots : nullptr};
}

// A script that has just changed a matching key will probably change the next ones too.
void prefetch_matches(View& view, const std::string& pattern) {
  auto& run = view.workspace;
  if (!run.scans().take_new_page() || run.written_keys.empty()) return;
  if (!glob_matches(pattern, run.slots.at(*run.written_keys.back()).name)) return;
  std::vector<KeyRead> keys;
  for (const auto& record : run.scans().records())
    if (const auto named = database_of(record.key) == view.db ? split_record(record.key, "") : std::nullopt)
      if (glob_matches(pattern, named->name)) keys.push_back({record.key, false});
  run.prefetch(std::move(keys));
}

// The cursor is the hash of the next key. A reply never ends between two keys with the same hash.
Outcome scan_keyspace(const Call& call) {
  auto& view = call.view;
  const auto cursor = cursor_arg(call.args[1]);
  if (!cursor || *cursor > UINT32_MAX) return refuse("invalid cursor");
  TRY_ASSIGN(const auto options, scan_options(call.args, 2));
  const auto count = static_cast<uint32_t>(std::min<int64_t>(options.count, model::kScanRecordsMax - 1));
  auto hash = static_cast<uint32_t>(*cursor);
  auto scan = scan_of(view, view.db, hash, count + 1);
  scan.with_types = options.type.has_value();
  KeyScan keys(view.workspace, scan);
  auto found = Reply::array();
  const auto finish = [&](uint32_t next) {
    if (!view.standalone) prefetch_matches(view, options.pattern);
    return Reply::array({Reply::bulk(std::to_string(next)), found});
  };
  for (size_t seen = 0, effort = view.workspace.scanned + kScanEffort; !keys.at_end();) {
    if (view.workspace.scanned >= effort && keys.next_hash() > hash) return finish(keys.next_hash());
    for (auto& key : keys.next_page()) {
      if (std::exchange(hash, key.hash) != key.hash && seen >= count) return finish(hash);
      ++seen;
      view.check_time();
      if (glob_matches(options.pattern, key.name) && (!options.type || options.type == key.type))
        found.add(Reply::bulk(std::move(key.name)));
    }
  }
  return finish(0);
}

// Passes a scan of one instant to `read`. Long names and field TTLs are read separately, so if a key is deleted before
// that, a second scan reads the records too.
Outcome read_keyspace(View& view, uint32_t page_records, absl::FunctionRef<Outcome(KeyScan&)> read) {
  auto options = scan_of(view, view.db, 0, page_records);
  options.instant = view.standalone;
  KeyScan keys(view.workspace, options);
  if (auto outcome = read(keys); !options.instant || !keys.missed_key()) return outcome;
  options.with_values = true;
  KeyScan records(view.workspace, options);
  return read(records);
}

Outcome matching_keys(const Call& call) {
  TRY(check_pattern(call.args[1]));
  return read_keyspace(call.view, 1000, [&](KeyScan& keys) -> Outcome {
    auto found = Reply::array();
    while (!keys.at_end())
      for (auto& key : keys.next_page()) {
        call.view.check_time();
        if (glob_matches(call.args[1], key.name) && !found.add(Reply::bulk(std::move(key.name))))
          return refuse("the reply is larger than 64 MiB; use SCAN");
      }
    return found;
  });
}

Outcome dbsize(const Call& call) {
  return read_keyspace(call.view, model::kScanRecordsMax,
                       [](KeyScan& keys) -> Outcome { return Reply::integer(keys.count()); });
}

Outcome randomkey(const Call& call) {
  for (const auto hash : {static_cast<uint32_t>(call.view.random.u64()), 0U})
    for (KeyScan keys(call.view.workspace, scan_of(call.view, call.view.db, hash, 1)); !keys.at_end();)
      if (const auto page = keys.next_page(); !page.empty()) return Reply::bulk(page[0].name);
  return Reply::null();
}

Outcome flush_keys(const Call& call) {
  if (!is_flush_mode(std::span(call.args).subspan(1))) return syntax_error();
  auto& workspace = call.view.workspace;
  auto scan = scan_of(call.view, call.view.db);
  scan.slots = nullptr;    // a Cluster client may not know all nodes
  scan.with_ended = true;  // or they would still get expiry events
  if (call.command.name == "flushall") scan.db.reset();
  for (KeyScan keys(workspace, scan); !keys.at_end();) {
    std::vector<model::BatchOp> deletes;
    for (auto& key : keys.next_page()) {
      if (!call.view.standalone) {
        workspace.modify(key.db, key.name).entry = {};
        continue;
      }
      if (is_digest_key(key.stored)) deletes.push_back({model::Op::del, name_record_key(key.stored), ""});
      deletes.push_back({model::Op::del, std::move(key.stored), ""});
    }
    if (deletes.empty()) continue;
    workspace.store.renew_deadline();
    if (const auto deleted = workspace.store.write(std::move(deletes)); !deleted)
      return base::fail(deleted.error().code, resp_error(deleted.error(), true).text + kPartialFlushNote);
    workspace.deleted_directly = true;
  }
  return Reply::ok();
}

Outcome swapdb(const Call& call) {
  for (const size_t at : {1U, 2U})
    if (!std::in_range<int32_t>(parse_integer(call.args[at]).value_or(INT64_MAX)))
      return refuse(at == 1 ? "invalid first DB index" : "invalid second DB index");
  TRY_ASSIGN(const auto first, database_arg(call.args[1]));
  TRY_ASSIGN(const auto second, database_arg(call.args[2]));
  if (first == second) return Reply::ok();
  auto& workspace = call.view.workspace;
  std::set<std::string> names;
  std::vector<KeyRead> present;
  for (const auto db : {first, second})
    for (KeyScan keys(workspace, {db, true}); !keys.at_end();)
      for (auto& key : keys.next_page()) {
        names.insert(std::move(key.name));
        present.push_back({std::move(key.stored)});
        if (2 * names.size() > model::kTxnKeysMax)
          return refuse("SWAPDB is limited to 5000 keys; use MOVE, or point the clients at the other database");
      }
  workspace.prefetch(present);
  for (const auto& read : present) workspace.load(read.key);
  for (const auto& name : names) std::swap(workspace.modify(first, name).entry, workspace.modify(second, name).entry);
  return Reply::ok();
}

}  // namespace

Commands keyspace_commands() {
  constexpr unsigned kReadAll = kRead | Command::keyspace, kWriteAll = kWrite | Command::keyspace;
  return {
      {"dbsize", 1, kReadAll, kNoKeys, dbsize},
      {"flushall", -1, kWriteAll, kNoKeys, flush_keys, WriteKind::neutral, kNoEvents},
      {"flushdb", -1, kWriteAll, kNoKeys, flush_keys, WriteKind::neutral, kNoEvents},
      {"keys", 2, kReadAll, kNoKeys, matching_keys},
      {"randomkey", 1, kReadAll, kNoKeys, randomkey},
      {"scan", -2, kReadAll, kNoKeys, scan_keyspace},
      {"swapdb", 3, kWriteAll, kNoKeys, swapdb, WriteKind::neutral, kNoEvents},
  };
}

}  // namespace cantle::respgate
