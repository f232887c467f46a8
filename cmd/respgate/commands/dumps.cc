// DUMP and RESTORE, and the extensions that transfer a value of any size in parts.
#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/data/value_items.h"
#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/server/caller.h"
#include "cmd/respgate/txn/errors.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/client/scan/table_snapshot.h"

namespace cantle::respgate {

namespace {

constexpr size_t kDumpBytesMax = size_t{60} << 20;
constexpr size_t kFirstPartBytes = size_t{64} << 10, kLaterPartBytes = size_t{4} << 20;
constexpr int64_t kStagingKeyTtlMs = 3600000;

Outcome dump_key(const Call& call) {
  const auto* entry = call.view.entry(call.key());
  if (entry == nullptr) return Reply::null();
  rdb::Encoder encoder;
  ItemCursor cursor;
  size_t bytes = 0;
  const bool complete = visit_items(call.view, entry->value, cursor, [&](const rdb::Item& item) {
    bytes += rdb::bytes_of(item);
    Reply::built_bytes += rdb::bytes_of(item);
    return bytes <= kDumpBytesMax && encoder.add(item);
  });
  if (!complete) return refuse("the value exceeds the 60 MiB limit of DUMP; use respgate export");
  return Reply::bulk(dump_payload(encoder));
}

// Checks the key, the TTL and the options, in the same order as Redis.
base::Result<Expiry> restore_arguments(View& view, const std::string& key, const std::string& ttl,
                                       std::span<const std::string> options) {
  bool replace = false, absolute = false, idle = false, frequency = false;
  for (size_t i = 0; i < options.size(); ++i) {
    const bool has_value = i + 1 < options.size();
    if (is_word(options[i], "replace")) {
      replace = true;
    } else if (is_word(options[i], "absttl")) {
      absolute = true;
    } else if (is_word(options[i], "idletime") && has_value && !frequency) {
      TRY_ASSIGN(const auto seconds, integer_arg(options[++i]));
      if (seconds < 0) return refuse("Invalid IDLETIME value, must be >= 0");
      idle = true;
    } else if (is_word(options[i], "freq") && has_value && !idle) {
      TRY_ASSIGN(const auto counter, integer_arg(options[++i]));
      if (counter < 0 || counter > 255) return refuse("Invalid FREQ value, must be >= 0 and <= 255");
      frequency = true;
    } else {
      return syntax_error();
    }
  }
  if (!replace && view.exists(key)) return base::fail(base::Code::invalid, "BUSYKEY Target key name already exists.");
  TRY_ASSIGN(auto ms, integer_arg(ttl));
  if (ms < 0) return refuse("Invalid TTL value, must be >= 0");
  const bool relative = ms != 0 && !absolute;
  if (relative && __builtin_add_overflow(ms, view.now_ms, &ms))
    return refuse("invalid expire time in 'restore' command");
  return Expiry{ms, relative};
}

// Expired fields are hidden from now on.
base::Status start_field_ttls(View& view, const std::string& key, Value& value) {
  auto* hash = std::get_if<Hash>(&value);
  if (hash == nullptr || !hash->has_ttls()) return base::ok();
  TRY_ASSIGN(const auto now_ms, view.require_field_ttls(key));
  hash->set_time(now_ms);
  return base::ok();
}

Outcome restore_key(const Call& call) {
  TRY_ASSIGN(const auto expiry,
             restore_arguments(call.view, call.key(), call.args[2], std::span(call.args).subspan(4)));
  Value value;
  size_t charged = 0;
  const auto status = read_payload(call.args[3], [&](const rdb::Item& item) {
    const auto bytes = rdb::bytes_of(item);
    charged += bytes;
    call.view.charge(bytes);
    return append_item(call.view, value, item);
  });
  call.view.release(charged);  // put() charges the finished value
  TRY(status);
  TRY(start_field_ttls(call.view, call.key(), value));
  call.view.put(call.key(), std::move(value), expiry);
  return Reply::ok();
}

// DUMPPART key [cursor]
Outcome dump_part(const Call& call) {
  if (call.args.size() > 3) return syntax_error();
  const bool first = call.args.size() == 2;
  ItemCursor cursor;
  if (!first && !call.args[2].empty()) {
    rdb::Input in(call.args[2]);
    cursor = {in.length(), {in.length(), in.length()}};
    if (!in.at_end()) cursor.field = in.bytes(in.length());
    if (!in.ok() || !in.at_end()) return refuse("invalid cursor");
  }
  const auto* entry = call.view.entry(call.key());
  if (entry == nullptr) return Reply::null();
  std::string part, next;
  const bool complete = visit_items(call.view, entry->value, cursor, [&](const rdb::Item& item) {
    const auto size = part.size() + rdb::bytes_of(item);
    if (first ? size > kFirstPartBytes : size > kLaterPartBytes && !part.empty()) return false;
    Reply::built_bytes += size - part.size();
    rdb::put_item(part, item);
    return true;
  });
  if (!complete)
    for (const auto number : {cursor.rank, cursor.pending_id.ms, cursor.pending_id.seq}) rdb::put_length(next, number);
  if (!complete && cursor.field) rdb::put_text(next, *cursor.field);
  auto reply =
      Reply::array({Reply::bulk(next), Reply::integer(call.view.workspace.server_time(call.key(), entry->expiry))});
  reply.add(Reply::bulk(std::move(part)));
  if (const auto* hash = std::get_if<Hash>(&entry->value); hash != nullptr && hash->has_ttls())
    reply.add(Reply::bulk(std::to_string(hash->header().revision)));
  return reply;
}

// The snapshot ends at RESET, or when the connection closes.
void dump_snapshot(const std::shared_ptr<Caller>& caller, const Args&, const Respond& done) {
  const auto& table = *caller->table;
  client::TableSnapshot::open(table.client(), table.name(), table.timeout(),
                              [caller, done](const base::Result<client::TableSnapshotPtr>& snapshot) {
                                if (!snapshot) return done(base::fail(resp_error(snapshot.error(), false)));
                                caller->snapshot = *snapshot;
                                done(Reply::ok());
                              });
}

base::Status append_part(View& view, const std::string& key, Value& value, std::string_view part) {
  std::vector<rdb::Item> items;
  TRY(rdb::read_part(part, [&](const rdb::Item& item) -> base::Status {
    if (items.size() == rdb::kPartItemsMax) return base::fail(base::Code::too_large, "more than 20000 items");
    view.charge(rdb::bytes_of(item));
    view.check_time();
    items.push_back(item);
    return base::ok();
  }));
  const auto expires = [](const rdb::Item& item) { return std::holds_alternative<rdb::ExpiringField>(item); };
  if (std::ranges::any_of(items, expires) && !view.require_field_ttls(key))
    return base::fail(base::Code::invalid, field_ttl_advice(view.workspace.store.table()));
  for (size_t i = 0; i < items.size(); ++i) {
    prefetch_items(value, batch_at(items, i));
    TRY(append_item(view, value, items[i]));
  }
  if (!is_present(value)) return base::fail(base::Code::invalid, "the value is empty");
  return base::ok();
}

// RESTOREPART staging size part [key ttl option...]
Outcome restore_part(const Call& call) {
  auto& view = call.view;
  const auto& args = call.args;
  if (args.size() == 5) return syntax_error();
  TRY_ASSIGN(const auto size, count_arg(args[2]));
  const bool last = args.size() > 4;
  Expiry expiry{view.now_ms + kStagingKeyTtlMs, true};
  if (last) {
    TRY_ASSIGN(expiry, restore_arguments(view, args[4], args[5], std::span(args).subspan(6)));
  }
  auto* staged = view.entry(call.key());
  if (size != 0 && (staged == nullptr || std::cmp_not_equal(item_count(staged->value), size)))
    return refuse("the staging key has expired or was changed by another client");
  Value fresh;
  if (const auto added = append_part(view, call.key(), size == 0 ? fresh : staged->value, args[3]); !added) {
    view.exceed("invalid part: " + added.error().text);  // discards the items that were added
    return refuse(added.error().text);
  }
  if (size == 0) view.put(call.key(), std::move(fresh));
  const auto& key = last ? args[4] : call.key();
  // Not through run_handler(), which would publish the events of RENAME.
  const auto& rename = *find_command("rename");
  if (last) TRY(std::get<DataHandler>(rename.handler)({rename, {"rename", call.key(), key}, view}));
  auto& entry = *view.entry(key);
  const auto count = item_count(entry.value);
  entry.expiry = expiry;
  view.changed(key);
  if (last) {
    TRY(start_field_ttls(view, key, entry.value));
  } else if (std::holds_alternative<Hash>(entry.value)) {
    auto& state = view.workspace.ttl_hashes[locate_key(view.db, key)];
    state.edited = state.staged = true;
  }
  if (view.workspace.has_passed(key, expiry)) view.erase(key);
  return Reply::integer(count);
}

// Any partition can report the time, so the key is arbitrary.
Outcome expiry_clock(const Call& call) {
  return Reply::integer(call.view.workspace.server_time("clock", {call.view.now_ms, true}));
}

std::vector<size_t> restore_part_target(const Args& args) {
  return args.size() > 4 ? std::vector<size_t>{4} : std::vector<size_t>();
}

// Only the last part, which moves the value to its target key, has an event.
void restore_part_events(EventList& list) {
  if (list.written.back().name != list.call.key()) list.add('g', "restore", list.written.back());
}

}  // namespace

Commands dump_commands() {
  return {
      {"dump", 2, kRead, kOneKey, dump_key},
      {"dumppart", -2, kRead, kOneKey, dump_part},
      {"dumpsnapshot", 1, kRead, kNoKeys, dump_snapshot},
      {"expiryclock", 1, kRead, kNoKeys, expiry_clock},
      {"restore", -4, kWrite | Command::metadata | Command::overwrites, kOneKey, restore_key, WriteKind::adds,
       result_event('g', "restore")},
      {"restore-asking", -4, kWrite | Command::metadata | Command::overwrites, kOneKey, restore_key, WriteKind::adds,
       result_event('g', "restore")},
      {"restorepart",
       -4,
       kWrite,
       {1, 1, 1, 0, restore_part_target},
       restore_part,
       WriteKind::adds,
       custom_events(restore_part_events)},
  };
}

}  // namespace cantle::respgate
