#include "cmd/respgate/txn/key_scan.h"
#include "cmd/respgate/shared/logic/slot_map.h"

#include <algorithm>

#include "cmd/respgate/txn/field_schedule.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/prefix.h"
#include "lib/redis/page_records.h"

namespace cantle::respgate {

namespace {

constexpr uint32_t kSparsePageRecords = 1000;

uint32_t leading_hash(std::string routing_key) { return base::get_u32_be(routing_key.append(4, '\0').data()); }

// With slots, all pages of a tree have the same hash, and SCAN could not pause among them.
std::string skip_pages(const model::KeyMapping& mapping, const std::string& encoded) {
  if (!model::has_slots(mapping) || encoded.empty()) return encoded;
  auto cursor = model::decode_cursor(encoded);
  if (!cursor || !mapping.user_key(cursor->bound).starts_with(kPageKeyPrefix)) return encoded;
  cursor->bound.resize(model::kKeyHashBytes + kPageKeyPrefix.size());
  cursor->bound.back()++;
  return model::encode_cursor(*cursor);
}

// The client has seen nothing of an instant scan yet, so the command runs again if its snapshot is lost.
model::ScanReply scan_store(Workspace& run, const model::ScanRequest& request, bool instant) {
  auto page = run.store.scan(request);
  if (!page && instant && page.error().code == base::Code::snapshot_too_old)
    run.stop({Stop::Cause::stale, page.error()});
  return run.require(std::move(page));
}

}  // namespace

KeyScan::KeyScan(Workspace& workspace, const Options& options) : run_(workspace), options_(options) {
  if (const auto db = options.db.value_or(0); db != 0) {
    request_.begin = database_prefix(db);
    request_.end = database_prefix(static_cast<uint8_t>(db + 1));
  }
  base::put_u32_be(bound_, options.from_hash);
  model::ScanCursor cursor;
  cursor.bound = bound_;
  request_.cursor = model::encode_cursor(cursor);
  request_.limit = options.page_records;
  request_.keys_only = !options.with_types && !options.with_values;
  if (request_.keys_only && !options.with_ended) checks_ended_ = may_have_ended_hashes(run_, options.page_records);
  if (options.instant) run_.store.begin_instant_scan();
}

uint32_t KeyScan::next_hash() const { return leading_hash(bound_); }

uint64_t KeyScan::count() {
  const auto db = options_.db;
  if (options_.instant && request_.keys_only && !checks_ended_ && options_.slots == nullptr && db) {
    auto& except = request_.count_except.emplace();
    const auto reserved = model::prefix_keys(std::string(kReservedPrefix));
    if (db == 0) except = {{reserved.begin, database_prefix(0)}, {database_prefix(1), reserved.end}};
  }
  uint64_t listed = 0;
  while (!at_end()) listed += next_page().size();
  return listed + counted_;
}

std::vector<ScannedKey> KeyScan::next_page() {
  if (!options_.atomic) run_.store.renew_deadline();
  run_.check_time();
  auto page = options_.atomic ? run_.scans().read(run_, request_) : scan_store(run_, request_, options_.instant);
  run_.scanned += page.records.size();
  counted_ += page.counted.value_or(0);
  request_.cursor = options_.instant ? page.cursor : skip_pages(run_.store.mapping(), page.cursor);
  const auto begin = std::exchange(bound_, at_end() ? "" : run_.require(model::decode_cursor(request_.cursor)).bound);

  std::vector<ScannedKey> keys;
  for (auto& record : page.records) {
    if (const auto* slot = run_.loaded(record.key); slot != nullptr && slot->written) continue;
    if (auto key = select(record.key); key && describe(*key, std::move(record.value))) keys.push_back(std::move(*key));
  }
  // Small requests would make little progress among the pages of large collections.
  if (2 * keys.size() < page.records.size() && request_.limit < kSparsePageRecords) request_.limit *= 4;
  if (checks_ended_) remove_ended(keys);
  if (run_.write_uses > 0) add_written(begin, keys);
  if (options_.slots != nullptr)
    std::erase_if(keys, [this](const auto& key) { return !options_.slots->owns(key.name); });
  return keys;
}

std::optional<ScannedKey> KeyScan::select(const std::string& stored) const {
  const auto db = database_of(stored);
  if (!db || *db != options_.db.value_or(*db)) return std::nullopt;
  return ScannedKey{leading_hash(run_.store.mapping().boundary(stored)), stored, *db};
}

// False if the key has been deleted meanwhile, or `record` shows that all its fields have expired.
bool KeyScan::describe(ScannedKey& key, std::string record) {
  if (request_.keys_only && is_digest_key(key.stored)) {
    if (!options_.atomic) run_.store.renew_deadline();
    auto reply = run_.require(run_.store.transact({get_op(run_.store.table(), {key.stored, false})}, {}));
    missed_key_ = missed_key_ || !reply.values[0].found;
    if (!reply.values[0].found) return false;
    record = std::move(reply.values[0].value);
  }
  const auto [name, value] = run_.split(key.stored, record);
  if (!options_.with_ended && run_.has_ended(key.stored, record)) return false;
  key.name = name;
  if (options_.with_types) key.type = is_tagged(value) ? type_name(decode_value(value, run_)) : "string";
  return true;
}

// A key that is gone by now may have been such a hash.
void KeyScan::remove_ended(std::vector<ScannedKey>& keys) {
  std::vector<std::string> stored;
  stored.reserve(keys.size());
  for (const auto& key : keys) stored.push_back(key.stored);
  std::set<std::string> live;
  size_t found = 0;
  read_summaries(run_, stored, [&](const std::string& key, std::string_view record) {
    ++found;
    if (!run_.has_ended(key, record)) live.insert(key);
  });
  missed_key_ = missed_key_ || found < keys.size();
  std::erase_if(keys, [&](const ScannedKey& key) { return !live.contains(key.stored); });
}

void KeyScan::add_written(const std::string& begin, std::vector<ScannedKey>& keys) {
  const auto& written = run_.scans().written(run_);
  for (auto next = written.lower_bound(begin); next != written.end() && (at_end() || next->first < bound_); ++next) {
    const auto& slot = run_.slots.at(*next->second);
    auto key = is_present(slot.entry.value) ? select(*next->second) : std::nullopt;
    if (!key) continue;
    key->name = slot.name;
    key->type = type_name(slot.entry.value);
    keys.push_back(std::move(*key));
  }
  std::ranges::stable_sort(keys, {}, &ScannedKey::hash);
}

}  // namespace cantle::respgate
