#include "lib/control/route/goals.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "lib/common/base/bytes.h"
#include "lib/common/model/map/table_config.h"
#include "lib/control/route/cluster_balance.h"
#include "lib/control/route/copysets.h"
#include "lib/control/route/leader_racks.h"

namespace cantle::route {
namespace {

using base::Code;
using model::ServerId;

bool lists(const ServerIds& servers, const ServerId& id) { return std::ranges::contains(servers, id); }

bool same_servers(const ServerIds& a, const ServerIds& b) {
  return std::is_permutation(a.begin(), a.end(), b.begin(), b.end());
}

void sort_by_arrival(std::vector<Server>& servers) {
  std::sort(servers.begin(), servers.end(),
            [](const Server& a, const Server& b) { return std::tie(a.number, a.id) < std::tie(b.number, b.id); });
}

// The servers that have or are receiving the partition's data.
ServerIds holding_servers(const model::Partition& p) {
  auto list = model::settled_servers(p);
  for (const auto& move : p.moves)
    if (const auto* a = model::find_assignment(p, move.to); a && move.cancelled.value == 0)
      if (!lists(list, a->server)) list.push_back(a->server);
  return list;
}

// Translates between METADATA and the planner's tables.
class TablePlanner {
 public:
  TablePlanner(const model::Metadata& map, std::vector<Server> servers) : map_(map), servers_(std::move(servers)) {
    sort_by_arrival(servers_);
    for (Index i = 0; i < servers_.size(); ++i) index_[servers_[i].id] = i;
    stored_ = table_of(target_servers);
    holders_ = table_of(holding_servers);
    for (const auto& s : servers_) out_.servers.push_back({s});
  }

  TablePlan describe_stored() && {
    for (const auto& p : map_.partitions) {
      const auto target = target_servers(p);
      record(p, target, preferred_among(map_, p, target), 0);
    }
    return finish();
  }

  TablePlan run(const PlanOptions& options) && {
    room_ = options.background.room;
    Policy policy{.replicas = options.replicas != 0 ? options.replicas : map_.replicas,
                  .placement = placement_named(model::option(map_, "placement")),
                  .repair_only = options.repair_only,
                  .heirs = choose_members(),
                  .seed = base::crc32c(map_.name),
                  .leader_racks = model::leader_racks(map_)};
    // Every partition is named when the count changes.
    if (policy.replicas != map_.replicas) out_.goals.replicas = policy.replicas;
    sizes_ = options.background.sizes;
    sizes_.resize(stored_.size());
    drop_bad_targets();
    drop_unfit_leaders();
    if (!options.relieve.name.empty()) vacate(index(options.relieve), options.relieve_kib);
    Plan next = plan_within_room(policy, options);
    choose_leaders_in_racks(next, stored_, servers_, policy);

    bool needed = options.store_leaders;
    const Topology all_up(members_, policy.replicas);
    size_t i = 0;
    for (const auto& p : map_.partitions) {
      needed |= adopt(p, next.table.row(i), next.table.leaders[i], sizes_[i], all_up);
      ++i;
    }
    if (!needed) out_.goals.goals.clear();
    out_.minimum = std::clamp<int64_t>(out_.moves - (next.copies - next.minimum), 0, out_.moves);
    if (blocked_ > 1) out_.blocked += " (and " + std::to_string(blocked_ - 1) + " more regions)";
    if (options.repair_only && out_.goals.replicas == 0) out_.deferred.clear();
    return finish();
  }

 private:
  // The new replicas in `target` that exceed a limit per host or rack. The planner's own limits can be higher than
  // those of `all_up`, because it leaves out the servers that are down or unfit and hold nothing. A partition with a
  // replica on a dead server is exempt: a crowded replica is better than none.
  ServerIds crowding_targets(const model::Partition& p, const ServerIds& target, const Topology& all_up) {
    const auto settled = model::settled_servers(p);
    if (std::ranges::any_of(settled, [&](const ServerId& id) { return servers_[index(id)].dead; })) return {};
    std::vector<Index> row;
    row.reserve(target.size());
    for (const auto& id : target) row.push_back(index(id));
    ServerIds crowding;
    for (size_t slot = 0; slot < row.size(); ++slot)
      if (!lists(settled, target[slot]) && !all_up.fits(row, slot, row[slot])) crowding.push_back(target[slot]);
    return crowding;
  }

  // Takes two kinds of moves out of the starting point: those towards unfit servers, and those that crowd a host or
  // rack because they were planned while another was dead. The replicas that they would replace may stay.
  void drop_bad_targets() {
    if (std::none_of(map_.partitions.begin(), map_.partitions.end(), in_transition)) return;
    const Topology all_up(members_, map_.replicas);
    const auto without_bad = [&](const model::Partition& p, ServerIds row) {
      if (!in_transition(p)) return row;
      // A move without a goal was ordered by hand, and may crowd a host on purpose.
      const auto settled = model::settled_servers(p), crowding = crowding_targets(p, p.goal, all_up);
      const auto bad = [&](const ServerId& id) {
        return lists(crowding, id) || (servers_[index(id)].unfit() && !lists(settled, id));
      };
      if (std::erase_if(row, bad) == 0) return row;
      for (const auto& id : settled)
        if (!lists(row, id)) row.push_back(id);
      return row;
    };
    stored_ = table_of([&](const auto& p) { return without_bad(p, target_servers(p)); });
    holders_ = table_of([&](const auto& p) { return without_bad(p, holding_servers(p)); });
  }

  void drop_unfit_leaders() {
    if (std::none_of(servers_.begin(), servers_.end(), [](const Server& s) { return s.unfit(); })) return;
    size_t i = 0;
    for (const auto& p : map_.partitions) {
      const auto row = stored_.row(i);
      if (!p.preferred_leader.name.empty() && servers_[index(p.preferred_leader)].unfit() &&
          std::any_of(row.begin(), row.end(), [&](Index s) { return s != kNone && servers_[s].receives(); }))
        stored_.leaders[i] = holders_.leaders[i] = kNone;
      ++i;
    }
  }

  // Empties the slots of the server's largest replicas that have somewhere to go.
  void vacate(Index server, int64_t kib) {
    const Topology topology(servers_, map_.replicas);
    std::vector<size_t> movable;
    size_t i = 0;
    for (const auto& p : map_.partitions) {
      const auto row = stored_.row(i);
      const size_t slot = std::find(row.begin(), row.end(), server) - row.begin();
      bool has_target = false;
      for (Index to = 0; to < topology.size() && slot < row.size() && !has_target; ++to)
        has_target = to != server && topology.receives(to) && topology.fits(row, slot, to) && sizes_[i] <= room(to);
      if (has_target && !in_transition(p) && !model::being_reshaped(p) && has_source(p)) movable.push_back(i);
      ++i;
    }
    std::stable_sort(movable.begin(), movable.end(), [&](size_t a, size_t b) { return sizes_[a] > sizes_[b]; });
    for (const size_t p : movable) {
      for (auto* table : {&stored_, &holders_}) std::ranges::replace(table->row(p), server, kNone);
      if ((kib -= std::max<int64_t>(sizes_[p], 1)) <= 0) break;
    }
  }

  int64_t room(Index s) const {
    const auto it = room_.find(servers_[s].id);
    return it == room_.end() ? INT64_MAX : it->second;
  }

  // Closes each server that the plan would overfill, and plans again.
  Plan plan_within_room(Policy policy, const PlanOptions& options) {
    const auto open = servers_;
    Plan next = plan_once(policy, options.background);
    const auto unplaced = std::ranges::count(next.table.cells, kNone);
    for (Index full = overfilled(next); full != kNone; full = overfilled(next)) {
      servers_[full].readonly = true;
      std::erase(policy.heirs, full);
      out_.deferred = servers_[full].id.name + " is low on disk space";
      next = plan_once(policy, options.background);
    }
    if (std::ranges::count(next.table.cells, kNone) == unplaced || !options.relieve.name.empty()) return next;
    servers_ = open;
    policy.repair_only = true;
    return plan_once(policy, options.background);
  }

  Index overfilled(const Plan& next) const {
    std::vector<int64_t> gain(servers_.size());
    for (size_t p = 0; p < stored_.size(); ++p) {
      for (const Index s : next.table.row(p))
        if (s != kNone) gain[s] += sizes_[p];
      for (const Index s : stored_.row(p))
        if (s != kNone) gain[s] -= sizes_[p];
    }
    for (Index s = 0; s < servers_.size(); ++s)
      if (gain[s] > room(s) && servers_[s].receives()) return s;
    return kNone;
  }

  // The list includes the servers that are down, so that a restart changes no other table's sets.
  std::vector<Copyset> usable_copysets(const Policy& policy) const {
    auto members = members_;
    favor_leader_racks(members, policy);
    auto sets = list_copysets(members, policy.replicas);
    std::erase_if(sets, [&](const Copyset& set) {
      return std::any_of(set.servers.begin(), set.servers.end(), [&](Index s) { return !servers_[s].receives(); });
    });
    return sets;
  }

  Plan plan_once(Policy policy, const Background& background) const {
    if (policy.placement == Placement::copysets) policy.copysets = usable_copysets(policy);
    if (policy.placement == Placement::copysets && policy.copysets.empty()) policy.placement = Placement::spread;
    const Table* before = &stored_;
    auto weighted = servers_;
    const bool favored = favor_leader_racks(weighted, policy);
    Plan next = plan(*before, weighted, policy);
    if ((next.copies > 0 || out_.goals.replicas != 0) && holders_ != stored_) {
      before = &holders_;
      next = plan(*before, weighted, policy);
    }
    if (policy.placement == Placement::ring || !policy.heirs.empty() || favored) return next;
    const bool any = !next.repair_only && out_.goals.replicas == 0 && may_move_for_others(background);
    if (next.repair_only) policy.copysets.clear();
    if (any || next.copies > 0)
      balance_cluster(next, *before, servers_, background, any ? Freedom::any : Freedom::new_copies,
                      map_.replication == model::Replication::quorum, policy.copysets);
    return next;
  }

  // All tables must see the same servers and sizes, or they would undo each other's moves.
  bool may_move_for_others(const Background& background) const {
    const auto unsettled = [&](const Server& s) {
      const auto load = background.servers.find(s.id);
      return load != background.servers.end() && load->second.replicas > 0 && !s.dead && !s.drain && !s.receives();
    };
    return background.complete && std::none_of(servers_.begin(), servers_.end(), unsettled) &&
           std::none_of(map_.partitions.begin(), map_.partitions.end(), in_transition);
  }

  TablePlan finish() {
    const auto key = [](const ServerLoad& s) {
      return std::pair(s.server.id.name.size(), std::string_view(s.server.id.name));
    };
    std::sort(out_.servers.begin(), out_.servers.end(), [&](const auto& a, const auto& b) { return key(a) < key(b); });
    return std::move(out_);
  }

  // A server that METADATA names but the cluster does not know counts as dead.
  Index index(const ServerId& id) {
    if (id.name.empty()) return kNone;
    const auto [it, added] = index_.try_emplace(id, static_cast<Index>(servers_.size()));
    if (added) servers_.push_back({.id = id, .live = false, .dead = true});
    return it->second;
  }

  Table table_of(const std::function<ServerIds(const model::Partition&)>& servers_of) {
    std::vector<ServerIds> rows;
    size_t width = 0;
    for (const auto& p : map_.partitions) width = std::max(width, rows.emplace_back(servers_of(p)).size());
    Table table(rows.size(), static_cast<uint32_t>(width));
    size_t i = 0;
    for (const auto& p : map_.partitions) {
      std::transform(rows[i].begin(), rows[i].end(), table.row(i).begin(), [&](const auto& id) { return index(id); });
      table.leaders[i] = index(preferred_among(map_, p, rows[i]));
      ++i;
    }
    return table;
  }

  // Decides which servers take part, and returns the reserves that replace dead servers.
  std::vector<Index> choose_members() {
    const auto planned = tally(stored_.cells, servers_.size()), held = tally(holders_.cells, servers_.size());
    for (Index i = 0; i < servers_.size(); ++i) {
      auto& s = servers_[i];
      if (planned[i] > 0) s.reserve = false;
      members_.push_back({s.id, s.rack, s.host, s.member() ? s.weight : 0, s.number});
      if (!s.member() || s.receives()) continue;
      if (planned[i] + held[i] == 0)
        s.weight = 0;
      else
        out_.deferred = s.id.name + " " +
                        std::string(s.unfit() ? s.verdict.fault()
                                    : s.live  ? "is read-only"
                                              : "is down");
    }
    std::vector<Index> heirs;
    for (Index lost = 0; lost < servers_.size(); ++lost) {
      if (!servers_[lost].dead || planned[lost] == 0) continue;
      const auto same_rack = [&](Index i) { return servers_[i].rack == servers_[lost].rack; };
      Index best = kNone;
      for (Index i = 0; i < servers_.size(); ++i) {
        Server enlisted = servers_[i];
        if (!std::exchange(enlisted.reserve, false) || !enlisted.receives()) continue;
        if (best == kNone || (same_rack(i) && !same_rack(best))) best = i;
      }
      if (best == kNone) break;
      servers_[best].reserve = false;
      heirs.push_back(best);
    }
    return heirs;
  }

  bool has_source(const model::Partition& p) {
    const auto settled = model::settled_servers(p);
    const auto live = std::count_if(settled.begin(), settled.end(), [&](const ServerId& id) {
      return servers_[index(id)].live && model::answers_reads(model::find_assignment(p, id)->state);
    });
    return live > (map_.replication == model::Replication::quorum ? std::ssize(settled) / 2 : 0);
  }

  // Servers that stay keep their slots, and a new server takes the slot of one in its rack if it can, so that racks
  // stay distinct between moves. A replica with nowhere to go stays.
  ServerIds in_slot_order(const model::Partition& p, const ServerIds& chosen, size_t replicas) {
    ServerIds slots = model::settled_servers(p);
    for (const bool same_rack : {true, false})
      for (const auto& id : chosen) {
        if (lists(slots, id)) continue;
        const auto it = std::find_if(slots.begin(), slots.end(), [&](const ServerId& old) {
          return !lists(chosen, old) && (!same_rack || servers_[index(old)].rack == servers_[index(id)].rack);
        });
        if (it != slots.end())
          *it = id;
        else if (!same_rack)
          slots.push_back(id);
      }
    for (auto it = slots.begin(); slots.size() > replicas;) it = lists(chosen, *it) ? it + 1 : slots.erase(it);
    return slots;
  }

  void block(const model::Partition& p, const std::string& why) {
    if (blocked_++ == 0) out_.blocked = "region " + to_string(p.region) + " of table " + map_.name + " " + why;
  }

  // Adds the partition's goal. Returns whether it differs from the stored target.
  bool adopt(const model::Partition& p, std::span<const Index> row, Index leader_index, int64_t kib,
             const Topology& all_up) {
    ServerIds chosen;
    for (const Index s : row)
      if (s != kNone) chosen.push_back(servers_[s].id);
    const auto stored = target_servers(p);
    auto target = in_slot_order(p, chosen, row.size());
    const bool can_copy = same_servers(target, stored) || has_source(p);
    const bool crowded = !same_servers(target, stored) && !crowding_targets(p, target, all_up).empty();
    if (!can_copy)
      block(p, "has too few live replicas to copy from; start its servers");
    else if (crowded && chosen.size() == row.size())
      block(p,
            "would have too many replicas on one host or rack; restore or remove the servers that are down or unfit");
    else if (chosen.size() < row.size())
      block(p, "needs " + std::to_string(row.size()) + " servers but only " + std::to_string(chosen.size()) +
                   " can hold it; add, start or undrain a server");
    if (!can_copy || crowded || target.size() != row.size() || same_servers(target, stored)) target = stored;

    auto leader = preferred_among(map_, p, target);
    if (can_copy && !leader.name.empty() && leader_index != kNone && lists(target, servers_[leader_index].id))
      leader = servers_[leader_index].id;
    record(p, target, leader, kib);
    const bool differs = target != stored || leader != preferred_among(map_, p, stored) || out_.goals.replicas != 0;
    if (differs || leader != p.preferred_leader) out_.goals.goals.push_back({p.id, target, leader});
    return differs;
  }

  void record(const model::Partition& p, const ServerIds& target, const ServerId& leader, int64_t kib) {
    const auto now = model::settled_servers(p);
    const auto old_leader = preferred_among(map_, p, now);
    for (const auto& id : now) {
      ++out_.servers[index(id)].replicas;
      out_.servers[index(id)].kib += kib;
    }
    for (const auto& id : target) {
      out_.servers[index(id)].planned_kib += kib;
      ++out_.servers[index(id)].planned_replicas;
      out_.moves += lists(now, id) ? 0 : 1;
    }
    if (!leader.name.empty()) {
      ++out_.servers[index(old_leader)].leaders;
      ++out_.servers[index(leader)].planned_leaders;
    }
    out_.leader_changes += leader != old_leader ? 1 : 0;
    if (!same_servers(now, target) || leader != old_leader)
      out_.changes.push_back({p.region, now, target, old_leader, leader});
  }

  const model::Metadata& map_;
  std::vector<Server> servers_;
  std::vector<Server> members_;  // the same, as if all were up and fit
  std::map<ServerId, Index> index_;
  Table stored_, holders_;  // the stored target; the servers that have or are receiving the data
  std::vector<int64_t> sizes_;
  std::map<ServerId, int64_t> room_;
  size_t blocked_ = 0;
  TablePlan out_;
};

// Returns whether there were any.
bool admit_slow_servers(std::vector<Server>& servers) {
  bool any = false;
  for (auto& s : servers) any |= std::exchange(s.verdict.slow, false);
  return any;
}

// Leaves out the slow servers, unless that would put more replicas of a partition in one rack or on one host.
std::vector<Server> servers_for_new_table(std::vector<Server> all, uint32_t replicas) {
  auto fast = all;
  admit_slow_servers(all);
  for (auto* list : {&all, &fast}) std::erase_if(*list, [](const Server& s) { return !s.receives(); });
  if (fast.size() == all.size() || fast.size() < replicas || replicas == 0) return all;
  const Topology of_all(all, replicas), of_fast(fast, replicas);
  return of_all.rack_limit() == of_fast.rack_limit() && of_all.host_limit() == of_fast.host_limit() ? fast : all;
}

base::Status check_server_count(size_t count) {
  if (count <= kServersMax) return base::ok();
  return base::fail(Code::too_large, "cannot plan for " + std::to_string(count) + " servers (limit " +
                                         std::to_string(kServersMax) + "); remove unused ones with zkctl node remove");
}

}  // namespace

ServerIds target_servers(const model::Partition& partition) {
  if (!partition.goal.empty()) return partition.goal;
  auto servers = model::settled_servers(partition);
  for (const auto& move : partition.moves) {
    const auto* from = model::find_assignment(partition, move.from);
    const auto* to = model::find_assignment(partition, move.to);
    if (from && to && move.cancelled.value == 0) std::replace(servers.begin(), servers.end(), from->server, to->server);
  }
  return servers;
}

ServerId preferred_among(const model::Metadata& map, const model::Partition& partition, const ServerIds& servers) {
  if (map.replication != model::Replication::quorum) return {};
  return lists(servers, partition.preferred_leader) ? partition.preferred_leader : servers.front();
}

size_t partitions_on(const model::Metadata& map, const ServerId& server) {
  const auto in = [&](const std::vector<model::Assignment>& list) {
    return std::any_of(list.begin(), list.end(), [&](const auto& a) { return a.server == server; });
  };
  return std::count_if(map.partitions.begin(), map.partitions.end(), [&](const model::Partition& p) {
    return in(p.assignments) || lists(p.goal, server) ||
           (p.split && (in(p.split->low.assignments) || in(p.split->high.assignments)));
  });
}

base::Result<TablePlan> plan_table(const model::Metadata& map, std::vector<Server> servers,
                                   const PlanOptions& options) {
  TRY(check_server_count(servers.size()));
  const bool quorum = map.replication == model::Replication::quorum;
  const auto most = quorum ? model::kQuorumReplicasMax : model::kReplicasMax;
  if (options.replicas > most || (quorum && options.replicas != 0 && options.replicas % 2 == 0))
    return base::fail(Code::invalid, "the replica count of table " + map.name + " must be " +
                                         (quorum ? "an odd" : "a") + " number from 1 to " + std::to_string(most) +
                                         ", not " + std::to_string(options.replicas));
  auto result = TablePlanner(map, servers).run(options);
  if (!result.blocked.empty() && result.goals.replicas == 0 && admit_slow_servers(servers)) {
    auto repair = options;
    repair.repair_only = true;
    auto with_slow = TablePlanner(map, std::move(servers)).run(repair);
    if (with_slow.blocked != result.blocked) result = std::move(with_slow);
  }
  if (result.goals.replicas != 0 && !result.deferred.empty())
    return base::fail(Code::conflict,
                      "cannot change the replica count while " + result.deferred + "; restore or remove it first");
  if (result.goals.replicas != 0 && !result.blocked.empty())
    return base::fail(Code::conflict, "cannot change the replica count: " + result.blocked);
  return result;
}

std::map<ServerId, Load> planned_load(const TablePlan& plan) {
  std::map<ServerId, Load> servers;
  for (const auto& s : plan.servers) servers[s.server.id] = {s.planned_replicas, s.planned_leaders, s.planned_kib};
  return servers;
}

TablePlan stored_plan(const model::Metadata& map, std::vector<Server> servers) {
  return TablePlanner(map, std::move(servers)).describe_stored();
}

base::Result<model::ops::SetGoals> cancel_goals(const model::Metadata& map) {
  model::ops::SetGoals op;
  for (const auto& p : map.partitions) {
    if (!in_transition(p)) continue;
    const auto servers = model::settled_servers(p);
    if (servers.size() != map.replicas)
      return base::fail(Code::conflict, "the replica count of table " + map.name +
                                            " is changing; to undo that, run zkctl table set " + map.name +
                                            " replicas with the previous count");
    op.goals.push_back({p.id, servers, preferred_among(map, p, servers)});
  }
  return op;
}

model::ops::SetGoals keep_on(const model::Metadata& map, const ServerId& server) {
  model::ops::SetGoals op;
  for (const auto& p : map.partitions) {
    const auto servers = model::settled_servers(p);
    if (servers.size() == map.replicas && lists(servers, server) && !lists(target_servers(p), server))
      op.goals.push_back({p.id, servers, preferred_among(map, p, servers)});
  }
  return op;
}

base::Result<std::vector<ServerIds>> place_new_table(std::vector<Server> servers, size_t partitions,
                                                     const Policy& policy, const Background& background) {
  servers = servers_for_new_table(std::move(servers), policy.replicas);
  TRY(check_server_count(servers.size()));
  if (policy.replicas == 0) return base::fail(Code::invalid, "a table needs at least one replica");
  if (servers.size() < policy.replicas)
    return base::fail(Code::unavailable, std::to_string(policy.replicas) + " servers are needed, " +
                                             std::to_string(servers.size()) + " can take a replica");
  sort_by_arrival(servers);
  const Table empty(partitions, 0);
  const bool favored = favor_leader_racks(servers, policy);
  auto listed = policy;
  if (policy.placement == Placement::copysets) listed.copysets = list_copysets(servers, policy.replicas);
  Plan next = plan(empty, servers, listed);
  if (policy.placement != Placement::ring && !favored)
    balance_cluster(next, empty, servers, background, Freedom::new_copies, true, listed.copysets);
  choose_leaders_in_racks(next, empty, servers, policy);
  const Table& table = next.table;
  std::vector<ServerIds> rows(partitions);
  for (size_t p = 0; p < partitions; ++p)
    for (const Index s : table.row(p))
      rows[p].insert(s == table.leaders[p] ? rows[p].begin() : rows[p].end(), servers[s].id);
  return rows;
}

}  // namespace cantle::route
