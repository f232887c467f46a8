#include "cmd/partd/push/logic/tables.h"

#include "lib/common/base/check.h"

namespace cantle::proto::push {

Table::MapPtr Table::install(MapPtr map) {
  CHECK(!map_ || map->txnseq > txnseq());
  maps_[map->txnseq] = map;
  return std::exchange(map_, std::move(map));
}

void Table::mark_dropped() {
  CHECK(served_.empty());
  if (active()) map_ = model::marked_dropped(*map_);
}

void Table::fetch(TxnSeq at_least) {
  if (at_least <= fetching_ && ctx_.now().at < next_fetch_) return;
  fetching_ = at_least;
  next_fetch_ = ctx_.now().at + kAskEvery;
  ctx_.emit(FetchMap{name_, at_least});
}

model::Envelope Table::envelope(const PartitionId& partition, const AssignmentId& from, const AssignmentId& to) const {
  return {.table = name_,
          .table_uuid = uuid_,
          .partition = partition,
          .txnseq = txnseq(),
          .from = ctx_.server(),
          .incarnation = ctx_.incarnation(),
          .from_assignment = from,
          .to_assignment = to};
}

bool Table::unpin(TxnSeq at) {
  const auto it = pins_.find(at);
  CHECK(it != pins_.end());
  if (--it->second > 0) return false;
  pins_.erase(it);
  return true;
}

bool Table::settle() {
  auto it = maps_.upper_bound(pins_.empty() ? txnseq() : pins_.begin()->first);
  if (it == maps_.begin()) return false;
  --it;
  if (it->first <= settled_) return false;
  settled_ = it->first;
  maps_.erase(maps_.begin(), it);
  return true;
}

void Table::update_served(const model::Partition& p, Replica* replica) {
  const auto begin = [](const Served& s) -> const std::string& { return s.partition->interval.begin; };
  const auto at = std::ranges::lower_bound(served_, p.interval.begin, {}, begin);
  const bool listed = at != served_.end() && at->partition->id == p.id;
  if (replica != nullptr)
    *(listed ? at : served_.emplace(at)) = {&p, replica};
  else if (listed)
    served_.erase(at);
}

Table& Tables::open(const std::string& name, const TableUuid& uuid) {
  auto& table = by_uuid_[uuid];
  if (!table) table = std::make_unique<Table>(ctx_, uuid);
  table->set_name(name);
  by_name_[name] = table.get();
  return *table;
}

void Tables::forget(const TableUuid& uuid) {
  const auto node = by_uuid_.extract(uuid);
  if (node && find(node.mapped()->name()) == node.mapped().get()) by_name_.erase(node.mapped()->name());
}

Table* Tables::find(std::string_view name) const {
  const auto it = by_name_.find(name);
  return it == by_name_.end() ? nullptr : it->second;
}

Table* Tables::find(const TableUuid& uuid) const {
  const auto it = by_uuid_.find(uuid);
  return it == by_uuid_.end() ? nullptr : it->second.get();
}

std::vector<std::string> Tables::active_names() const {
  std::vector<std::string> names;
  for (const auto& [name, t] : by_name_)
    if (t->active()) names.push_back(name);
  std::sort(names.begin(), names.end());
  return names;
}

std::set<ServerId> Tables::servers() const {
  std::set<ServerId> found;
  for (const auto& [uuid, t] : by_uuid_)
    for (const auto& served : t->served()) {
      for (const auto& a : served.partition->assignments) found.insert(a.server);
      if (const auto& split = served.partition->split)
        for (const auto* child : {&split->low, &split->high})
          for (const auto& a : child->assignments) found.insert(a.server);
    }
  return found;
}

}  // namespace cantle::proto::push
