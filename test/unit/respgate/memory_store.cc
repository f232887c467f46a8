#include "test/unit/respgate/memory_store.h"

#include <algorithm>

#include "lib/common/model/fence.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/read_stamp.h"

namespace cantle::respgate {

void MemoryStore::put(const std::string& key, std::string record, std::optional<uint64_t> expires_ms) {
  records[key] = {true, std::move(record), model::quorum_version({1}, {++lsn_}), expires_ms};
}

const model::KeyMapping& MemoryStore::mapping() const {
  model::Metadata map;
  map.keyspace = model::Keyspace::hash;
  map.options["hash"] = hash_function;
  return model::key_mapping(map);
}

model::TxnValue MemoryStore::state_of(const std::string& key) const {
  const auto found = records.find(key);
  if (found == records.end() || std::cmp_less_equal(found->second.expires_ms.value_or(UINT64_MAX), time_ms)) return {};
  return found->second;
}

// Any write invalidates a stamp.
bool MemoryStore::holds(const model::TxnOp& check) const {
  if (check.stamp) return model::decode_stamp(*check.stamp).value().lsn.value == lsn_;
  const auto state = state_of(check.key);
  if (check.expires_ms && check.expires_ms != state.expires_ms.value_or(0)) return false;
  if (check.expect && check.expect->value) return state.found && check.expect->value == state.value;
  return !check.expect || (state.found ? check.expect->version == state.version : check.expect->absent);
}

void MemoryStore::apply(const model::TxnOp& op) {
  const auto ttl = op.ttl_ms.value_or(0);
  auto expires_ms = ttl != 0 ? std::optional(time_ms + ttl) : op.expires_ms;
  if (op.keep_ttl && state_of(op.key).found) expires_ms = state_of(op.key).expires_ms;
  if (op.op == model::TxnOpKind::put) put(op.key, op.value, expires_ms);
  if (op.op == model::TxnOpKind::del) lsn_ += records.erase(op.key);
}

base::Result<model::TxnReply> MemoryStore::transact(Ops ops, const Reserve& reservation) {
  return commit(std::move(ops), reservation, false);
}

base::Status MemoryStore::check_space() const {
  if (!full) return base::ok();
  base::Error error(base::Code::read_only, "full");
  error.detail = model::kMaxBytesOption;
  return base::fail(error);
}

base::Result<model::TxnReply> MemoryStore::commit(Ops ops, const Reserve& reservation, bool drain) {
  TRY(model::check_large_txn(ops));
  if (before_request && !std::exchange(in_hook_, true)) {
    const auto allowed = before_request(ops);
    in_hook_ = false;
    if (!allowed) return base::fail(allowed.error());
  }
  const bool writes = std::ranges::any_of(ops, model::is_write, &model::TxnOp::op);
  if (writes && standby) return base::fail(model::fence_error(0));
  if (writes && !drain) TRY(check_space());
  reads += !writes;
  if (reservation && reservation->hold_ms > 0) {
    if (!may_reserve) return base::fail(base::Code::denied, "a reservation needs the writer role");
    ++reserving_reads;
    reserved_keys += ops.size();
  }
  model::TxnReply reply{.committed = true, .ttl_from_ms = time_ms};
  size_t bytes = 0;
  for (const auto& op : ops) {
    if (model::is_check(op.op) && !holds(op))
      return model::TxnReply{false, static_cast<uint32_t>(&op - ops.data()), state_of(op.key)};
    if (op.op != model::TxnOpKind::get) continue;
    auto& state = reply.values.emplace_back(state_of(op.key));
    if (op.with_stamp) state.stamp = model::encode_stamp({.lsn = {lsn_}});
    if (op.head && state.found) {
      state.length = state.value.size();
      state.value.resize(std::min<size_t>(state.value.size(), *op.head));
    }
    bytes += state.value.size();
  }
  if (bytes > model::kTxnReadBytesMax) return base::fail(base::Code::too_large, "the values exceed the read limit");
  bytes_read += bytes;
  for (const auto& op : ops) apply(op);
  commits += writes;
  if (writes) last_commit = std::move(ops);
  return reply;
}

base::Result<model::ScanReply> MemoryStore::scan(model::ScanRequest request) {
  TRY_ASSIGN(auto cursor, model::decode_cursor(request.cursor));
  const auto& hashed = mapping();
  std::map<std::string, std::string> ordered;
  for (const auto& [key, state] : records)
    if (key >= request.begin && (request.end.empty() || key < request.end) && state_of(key).found)
      ordered[hashed.routing_key(key)] = key;
  model::ScanReply page;
  if (request.with_stamp)
    page.stamp = model::encode_stamp({.lsn = {lsn_}, .range = model::ScannedRange{{cursor.bound, ""}}});
  auto next = ordered.lower_bound(cursor.bound);
  for (; next != ordered.end() && page.records.size() < request.limit; ++next)
    page.records.push_back({next->second, request.keys_only ? "" : records[next->second].value, {}});
  if (on_scan) on_scan(page);
  if (next == ordered.end()) return page;
  cursor.bound = next->first;
  page.cursor = model::encode_cursor(cursor);
  return page;
}

base::Status MemoryStore::write(std::vector<model::BatchOp> batch) {
  TRY(check_space());
  ++batches;
  for (auto& op : batch)
    apply(
        {op.op == model::Op::put ? model::TxnOpKind::put : model::TxnOpKind::del, table_, op.key, std::move(op.value)});
  return base::ok();
}

std::vector<base::Status> MemoryStore::probe(const std::vector<std::vector<std::string>>& key_sets) {
  std::vector<base::Status> results(key_sets.size());
  for (size_t i = 0; i < key_sets.size(); ++i)
    for (const auto& key : key_sets[i])
      if (const auto read = transact({{.table = table_, .key = key}}, {}); !read) results[i] = base::fail(read.error());
  return results;
}

}  // namespace cantle::respgate
