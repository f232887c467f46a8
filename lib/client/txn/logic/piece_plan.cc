#include "lib/client/txn/logic/piece_plan.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/compare.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::client {

namespace {

constexpr size_t kPieceBytes = size_t{1} << 20;

bool on_same_key(const model::TxnOp& a, const model::TxnOp& b) {
  return a.key == b.key && a.table == b.table && !model::is_range_check(a);
}

// Does nothing unless there is one result for each operation of that kind.
template <class T>
void unsort_results(std::vector<T>& results, model::TxnOpKind kind, const PiecePlan::Ops& ops,
                    const std::vector<uint32_t>& order) {
  if (results.empty()) return;
  std::vector<std::pair<uint32_t, size_t>> places;
  for (const auto index : order)
    if (ops[index].op == kind) places.emplace_back(index, places.size());
  if (places.size() != results.size()) return;
  std::ranges::sort(places);
  auto received = std::exchange(results, {});
  for (const auto& [index, place] : places) results.push_back(std::move(received[place]));
}

}  // namespace

base::Result<PiecePlan> PiecePlan::make(const Ops& ops, Maps maps, size_t piece_ops) {
  PiecePlan plan;
  plan.maps_ = std::move(maps);
  plan.sort(ops);
  const auto at = [&](size_t place) -> const model::TxnOp& { return ops[plan.order_[place]]; };
  model::LargeTxnSize size;
  size_t bytes = 0;
  for (size_t begin = 0, end = 0; begin < ops.size(); begin = end) {
    const auto& op = at(begin);
    const size_t before = size.bytes;
    for (size.add(at(end++)); end < ops.size() && on_same_key(op, at(end)); end++) size.add(at(end));
    size.add_key(op.key, at(0).key);
    if (end - begin > kPieceOps || size.bytes - before > kPieceBytes)
      if (const auto fits = model::check_txn(plan.copy(ops, begin, end)); !fits)
        return base::fail(fits.error().code, "on key " + base::excerpt(op.key) + " alone, " + fits.error().text);
    // check_txn() also counts a piece's first key once for each lock.
    const auto start = plan.starts_.back();
    const size_t added = size.bytes - before + op.table.size() + at(start).table.size() + at(start).key.size();
    bytes += added;
    if (begin == 0 || (start != 0 && end - start <= std::min(piece_ops, kPieceOps) && bytes <= kPieceBytes)) continue;
    plan.starts_.push_back(begin);
    bytes = added;
  }
  plan.starts_.push_back(ops.size());
  TRY(size.check());
  return plan;
}

void PiecePlan::sort(const Ops& ops) {
  struct SortKey {
    uint32_t offset, size, op;
  };
  std::string keys;
  std::map<std::pair<bool, std::string_view>, std::vector<SortKey>> groups;
  const auto& home = model::txn_home(ops);
  order_.reserve(ops.size());
  for (uint32_t i = 0; i < ops.size(); i++) {
    const auto& op = ops[i];
    if (on_same_key(op, home)) {
      order_.push_back(i);
      continue;
    }
    const auto key = model::txn_routing_key(*maps_.at(op.table), op);
    groups[{model::is_range_check(op), op.table}].push_back(
        {static_cast<uint32_t>(keys.size()), static_cast<uint32_t>(key.size()), i});
    keys += key;
  }
  const auto key_of = [&](const SortKey& entry) { return std::string_view(keys.data() + entry.offset, entry.size); };
  for (auto& [group, entries] : groups) {
    std::ranges::stable_sort(entries, base::BytesLess(), key_of);
    for (const auto& entry : entries) order_.push_back(entry.op);
  }
}

bool PiecePlan::fits(const Maps& maps) const {
  return std::ranges::equal(maps_, maps,
                            [](const auto& a, const auto& b) { return a.second->table == b.second->table; });
}

PiecePlan::Ops PiecePlan::piece(const Ops& ops, uint32_t index) const {
  return copy(ops, starts_[index], starts_[index + 1]);
}

PiecePlan::Ops PiecePlan::copy(const Ops& ops, size_t begin, size_t end) const {
  Ops out;
  out.reserve(end - begin);
  for (size_t place = begin; place < end; place++) {
    auto& op = out.emplace_back(ops[order_[place]]);
    op.table_uuid.reset();
    if (place == begin || op.table != ops[order_[place - 1]].table) op.table_uuid = maps_.at(op.table)->table;
  }
  return out;
}

void PiecePlan::restore_order(const Ops& ops, model::TxnReply& reply) const {
  if (reply.failed && *reply.failed < order_.size()) reply.failed = order_[*reply.failed];
  unsort_results(reply.values, model::TxnOpKind::get, ops, order_);
  if (reply.results) unsort_results(*reply.results, model::TxnOpKind::incr, ops, order_);
}

void PiecePlan::restore_order(base::Error& error) const {
  const auto place = static_cast<size_t>(model::parse_number(error.detail).value_or(-1));
  if (!model::is_operation_error(error) || place >= order_.size()) return;
  const auto name = [](size_t index) { return "operation " + std::to_string(index + 1) + ":"; };
  error.detail = std::to_string(order_[place]);
  if (error.text.starts_with(name(place))) error.text.replace(0, name(place).size(), name(order_[place]));
}

}  // namespace cantle::client
