// A table and its servers, for tests of lib/control/route.
#pragma once

#include "lib/control/route/goals.h"

namespace cantle::route {

struct TestCluster {
  // 60 partitions with three replicas, balanced over p1 to p<count>.
  explicit TestCluster(int count, model::Replication replication = model::Replication::quorum) {
    for (int i = 0; i < count; ++i) add();
    model::ops::CreateTable op;
    op.name = "t";
    op.table = model::TableUuid::draw(random);
    op.replication = replication;
    const auto rows = place_new_table(servers, 60, {}).value();
    for (size_t i = 0; i < rows.size(); ++i) {
      auto& p = op.partitions.emplace_back();
      p.id = model::PartitionId::draw(random);
      if (i > 0) p.interval.begin = std::to_string(100 + i);
      if (i + 1 < rows.size()) p.interval.end = std::to_string(101 + i);
      for (const auto& id : rows[i]) p.assignments.push_back({id, model::AssignmentId::draw(random)});
    }
    commit(op);
  }

  Server& add() {
    const auto number = static_cast<uint32_t>(servers.size() + 1);
    return servers.emplace_back(Server{.id = {"p" + std::to_string(number)}, .number = number});
  }
  TablePlan plan(const PlanOptions& options = {}) const { return plan_table(map, servers, options).value(); }
  size_t on(const char* server) const { return partitions_on(map, {server}); }

  void commit(const model::Operation& op) {
    const bool first = map.table.none();
    auto next =
        model::apply(first ? nullptr : &map, {&op, 1},
                     {model::TxnId::draw(random), model::ChangeId::draw(random), std::string(first ? 0 : 32, 'h')});
    if (!next) throw std::runtime_error(next.error().text);
    map = std::move(*next);
  }

  // Puts every partition on its goal, as the metadata servers eventually do.
  void finish() {
    for (auto p : model::Partitions(map.partitions)) {
      for (size_t slot = 0; slot < p.goal.size(); ++slot) p.assignments.at(slot).server = p.goal[slot];
      p.goal.clear();
      map.partitions.put(p);
    }
    map.txnseq = map.txnseq.next();
  }

  base::SeededRandom random{1};
  std::vector<Server> servers;
  model::Metadata map;
};

}  // namespace cantle::route
