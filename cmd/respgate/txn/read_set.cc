#include "cmd/respgate/txn/read_set.h"

#include <algorithm>
#include <utility>

#include "lib/client/txn/logic/read_stamp.h"
#include "lib/model/messages/limit_messages.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

model::TxnOp get_op(const std::string& table, const KeyRead& read) {
  constexpr size_t kTypeBytes = 16;
  model::TxnOp op{.table = table, .key = read.key};
  if (!read.whole) op.head = static_cast<uint32_t>(kTypeBytes + (is_digest_key(read.key) ? kKeyNameMax : 0));
  return op;
}

Store::Reserve ReadSet::reservation() {
  return may_reserve_ && contention_.reserves() ? contention_.for_read(store_.wall_ms()) : std::nullopt;
}

// A reader continues without reservations.
bool ReadSet::lacks_writer_role(const base::Error& error) {
  return error.code == base::Code::denied && contention_.reserves() && std::exchange(may_reserve_, false);
}

base::Result<bool> ReadSet::fetch(std::span<const KeyRead> keys) {
  const auto lacks = [this](const KeyRead& read) {
    const auto known = keys_.find(read.key);
    return known == keys_.end() || (read.whole && !known->second.whole);
  };
  if (keys.size() == 1 && expected_.empty() && lacks(keys[0])) return fetch_distinct(keys);
  for (const auto& read : keys)
    if (lacks(read)) expected_[read.key] |= read.whole;
  if (expected_.empty()) return true;
  std::vector<KeyRead> wanted;
  wanted.reserve(expected_.size());
  for (const auto& [key, whole] : std::exchange(expected_, {})) wanted.push_back({key, whole});
  return fetch_distinct(wanted);
}

base::Result<bool> ReadSet::fetch_distinct(std::span<const KeyRead> wanted) {
  const auto send = [&] {
    std::vector<model::TxnOp> gets;
    gets.reserve(wanted.size());
    for (const auto& read : wanted) gets.push_back(get_op(store_.table(), read));
    return store_.transact(std::move(gets), reservation());
  };
  auto reply = send();
  if (!reply && lacks_writer_role(reply.error())) reply = send();
  if (reservation())
    for (const auto& entry : wanted) reserved_.insert(entry.key);
  if (!reply) return base::fail(reply.error());

  ++instants_;
  bool repeatable = true;
  auto value = reply->values.begin();
  for (const auto& [key, whole] : wanted) {
    auto& read = keys_[key];
    if (read.used && (!value->found || value->version != read.state.version)) repeatable = false;
    bytes_ += key.size() + value->value.size();
    read.whole = whole || value->length.value_or(0) <= value->value.size();
    read.state = std::move(*value++);
  }
  return repeatable;
}

const model::TxnValue* ReadSet::use(const std::string& key, bool whole) {
  const auto known = keys_.find(key);
  if (known == keys_.end() || (whole && !known->second.whole)) return nullptr;
  known->second.used = true;
  return &known->second.state;
}

const model::TxnValue* ReadSet::peek(const std::string& key) const {
  const auto known = keys_.find(key);
  return known == keys_.end() ? nullptr : &known->second.state;
}

base::Result<model::ScanReply> ReadSet::scan(model::ScanRequest request) {
  request.with_stamp = true;
  request.reservation = reservation();
  auto page = store_.scan(request);
  if (!page) return lacks_writer_role(page.error()) ? scan(std::move(request)) : page;
  if (!page->stamp)
    return base::fail(
        base::Code::invalid,
        "a scan in MULTI or a script needs cluster format 6; upgrade all servers, then run zkctl upgrade");
  ranges_.push_back({.op = model::TxnOpKind::unchanged, .table = store_.table(), .stamp = page->stamp});
  ranges_reserved_ = request.reservation.has_value();
  return page;
}

void ReadSet::add_checks(std::vector<model::TxnOp>& ops) const {
  for (const auto& [key, read] : keys_)
    if (read.used) ops.push_back(client::check_of_read(store_.table(), key, read.state));
  ops.insert(ops.end(), ranges_.begin(), ranges_.end());
}

// A full table accepts a transaction whose checks prove that it frees space, such as a pop. The first refusal therefore
// counts as a conflict, and later runs add those checks.
base::Result<model::TxnReply> ReadSet::commit(std::vector<model::TxnOp> ops) {
  if (!table_full_) {
    auto reply = send_commit(std::move(ops));
    if (reply || keys_.empty() || !model::is_table_full(reply.error())) return reply;
    table_full_ = reply.error();
    return model::TxnReply{};
  }
  const size_t given = ops.size();
  if (const auto added = add_value_checks(ops); !added)
    return base::fail(added.error().code == base::Code::too_large ? *table_full_ : added.error());
  auto reply = send_commit(std::move(ops));
  if (reply && reply->failed >= given) return model::TxnReply{};
  return reply;
}

base::Status ReadSet::add_value_checks(std::vector<model::TxnOp>& ops) {
  if (std::ranges::count(ops, model::TxnOpKind::put, &model::TxnOp::op) == 0) return base::ok();
  std::vector<model::TxnOp> gets;
  for (const auto& op : ops)
    if (model::is_write(op.op)) gets.push_back(get_op(store_.table(), {op.key}));
  TRY_ASSIGN(auto old, store_.transact(gets, {}));
  for (size_t i = 0; i < gets.size(); ++i) {
    if (!old.values[i].found) continue;
    auto& check = ops.emplace_back(std::move(gets[i]));
    check.op = model::TxnOpKind::check;
    check.expect.emplace().value = std::move(old.values[i].value);
  }
  return model::check_txn(ops);
}

base::Result<model::TxnReply> ReadSet::send_commit(std::vector<model::TxnOp> ops) {
  if (!reservation()) return store_.transact(std::move(ops), {});
  auto unnamed = reserved_;
  for (const auto& op : ops) unnamed.erase(op.key);
  auto reply = store_.transact(std::move(ops), contention_.for_commit(store_.wall_ms()));
  if (reply) {
    reserved_ = std::move(unnamed);
    ranges_reserved_ = false;
  }
  return reply;
}

void ReadSet::clear() {
  auto held = std::exchange(ranges_, {});
  if (!std::exchange(ranges_reserved_, false)) held.clear();
  for (const auto& key : std::exchange(reserved_, {})) held.push_back({.table = store_.table(), .key = key, .head = 0});
  if (contention_.reserves()) {
    if (const auto ending = contention_.for_commit(store_.wall_ms()); ending && !held.empty())
      store_.release(std::move(held), *ending);
    contention_.run_id = store_.random().u64() | 1;
  }
  keys_.clear();
  expected_.clear();
  instants_ = bytes_ = 0;
}

void ReadSet::refresh() {
  const auto last_run = std::exchange(keys_, {});
  clear();
  for (const auto& [key, read] : last_run)
    if (read.used) expected_.emplace(key, read.whole);
}

void ReadSet::conflict() {
  refresh();
  contention_.conflict(store_.wall_ms(), store_.random());
}

void ReadSet::conflict(const std::string& key, model::TxnValue current) {
  if (conflicts() > 0 || has_ranges() || !keys_.contains(key)) return conflict();
  contention_.conflict(store_.wall_ms(), store_.random());
  keys_[key] = {std::move(current), true};
  for (auto& entry : keys_) entry.second.used = false;
  instants_ = keys_.size();
}

}  // namespace cantle::respgate
