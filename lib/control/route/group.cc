#include "lib/control/route/group.h"

#include <algorithm>
#include <set>

#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"
#include "lib/control/route/goals.h"

namespace cantle::route {
namespace {

const std::set<std::string_view>& layout_options() {
  static const auto names = [] {
    std::set<std::string_view> shared;
    for (const auto& row : model::table_options())
      if (is_layout_option(row.name)) shared.insert(row.name);
    return shared;
  }();
  return names;
}

std::optional<std::string> stored_option(const std::map<std::string, std::string>& options, std::string_view name) {
  const auto it = options.find(std::string(name));
  return it != options.end() ? std::optional(it->second) : std::nullopt;
}

bool same_target(const model::Partition& a, const model::Partition& b) {
  return std::ranges::is_permutation(target_servers(a), target_servers(b));
}

bool rests_with(const model::Partition& p, const model::Partition& pattern) {
  return !model::being_reshaped(p) && !in_transition(p) && same_target(p, pattern);
}

class GroupStep {
 public:
  GroupStep(const model::Metadata& primary, const model::Metadata& secondary, const std::set<model::ServerId>& live,
            base::Random& random)
      : primary_(primary), secondary_(secondary), live_(live), random_(random) {}

  std::vector<model::Operation> decide() && {
    for (const auto name : layout_options())
      if (auto value = stored_option(primary_.options, name); value != stored_option(secondary_.options, name))
        operations_.emplace_back(model::ops::SetOption{std::string(name), std::move(value)});
    if (secondary_.replicas != primary_.replicas) {
      goals_.replicas = primary_.replicas;
      for (const auto& p : secondary_.partitions) goals_.goals.push_back(goal_of(p));
    } else {
      for (const auto& p : secondary_.partitions) reshapes_ += p.split || (p.merge && p.merge->low == p.id) ? 1 : 0;
      for (const auto& p : secondary_.partitions)
        if (!model::being_reshaped(p) && !split(p) && !move(p)) merge(p);
    }
    if (!goals_.goals.empty()) operations_.emplace_back(std::move(goals_));
    return std::move(operations_);
  }

 private:
  const model::Partition& pattern_of(const model::Partition& p) const { return *primary_.find(p.interval.begin); }

  bool has_majority(const model::Partition& p) const {
    const size_t up = std::ranges::count_if(
        p.assignments, [&](const auto& a) { return live_.contains(a.server) && model::answers_reads(a.state); });
    return up > p.assignments.size() / 2;
  }

  model::ops::Goal goal_of(const model::Partition& p) const {
    const auto& pattern = pattern_of(p);
    model::ops::Goal goal{p.id, target_servers(pattern)};
    if (secondary_.replication != model::Replication::quorum) return goal;
    if (primary_.replication != model::Replication::quorum) {
      // There are no leaders to copy, so a hash spreads them.
      auto sorted = goal.servers;
      std::sort(sorted.begin(), sorted.end());
      goal.leader = sorted[base::hash128(pattern.interval.begin).low % sorted.size()];
    } else if (std::ranges::count(goal.servers, pattern.preferred_leader) != 0) {
      goal.leader = pattern.preferred_leader;
    }
    return goal;
  }

  // Splits come before moves, so that no record is copied twice. True if `p` is split now or waits for its turn.
  bool split(const model::Partition& p) {
    std::vector<const std::string*> points;
    for (const auto* q = &pattern_of(p); !q->interval.end.empty() && p.interval.contains(q->interval.end);
         q = primary_.find(q->interval.end))
      points.push_back(&q->interval.end);
    if (points.empty() || !p.moves.empty() || !has_majority(p)) return false;
    if (reshapes_++ < kGroupReshapesMax)
      operations_.emplace_back(model::draw_split(p, *points[points.size() / 2], {}, {}, random_));
    return true;
  }

  bool move(const model::Partition& p) {
    auto goal = goal_of(p);
    if (same_target(p, pattern_of(p)) && p.preferred_leader == goal.leader) return false;
    goals_.goals.push_back(std::move(goal));
    return true;
  }

  void merge(const model::Partition& p) {
    const auto& pattern = pattern_of(p);
    if (!rests_with(p, pattern) || model::being_filled(p) || !has_majority(p)) return;
    const auto* low = std::exchange(mergeable_, &p);
    if (low == nullptr || low->interval.end != p.interval.begin || pattern.interval.begin == p.interval.begin) return;
    if (reshapes_++ < kGroupReshapesMax) operations_.emplace_back(model::draw_merge(*low, p, random_));
    mergeable_ = nullptr;
  }

  const model::Metadata& primary_;
  const model::Metadata& secondary_;
  const std::set<model::ServerId>& live_;
  base::Random& random_;
  size_t reshapes_ = 0;
  const model::Partition* mergeable_ = nullptr;  // the last partition that could be the low side of a merge
  model::ops::SetGoals goals_;
  std::vector<model::Operation> operations_;
};

}  // namespace

GroupMember group_member(const std::string& table, const std::map<std::string, std::string>& options) {
  auto group = stored_option(options, kGroupOption);
  if (!group) return {"", 0, table};
  model::Metadata holder;
  if (const auto rank = stored_option(options, kGroupRankOption)) holder.options[kGroupRankOption] = *rank;
  return {std::move(*group), model::number_option(holder, kGroupRankOption), table};
}

const model::Metadata* primary_of(const model::Metadata& map, const Maps& tables) {
  auto first = group_member(map);
  if (first.group.empty()) return nullptr;
  const model::Metadata* primary = nullptr;
  for (const auto& table : tables) {
    auto member = group_member(*table);
    if (table->dropped || member.group != first.group || member >= first) continue;
    first = std::move(member);
    primary = table.get();
  }
  return primary;
}

bool is_layout_option(std::string_view name) { return model::is_inherited(name, model::OptionInheritance::group); }

base::Status check_fits(const model::Metadata& primary, const model::Metadata& table) {
  const auto refuse = [&](const std::string& why) {
    return base::fail(base::Code::conflict,
                      "table " + table.name + " does not fit group " + group_member(primary).group + ": " + why);
  };
  if (table.keyspace != primary.keyspace)
    return refuse("the group's keyspace is " + std::string(to_string(primary.keyspace)));
  if (const auto hash = model::option(primary, model::kHashOption); hash != model::option(table, model::kHashOption))
    return refuse("the group's hash function is " + hash);
  if (table.replication == model::Replication::quorum &&
      (primary.replicas % 2 == 0 || primary.replicas > model::kQuorumReplicasMax))
    return refuse("a quorum table needs 1, 3, 5 or 7 replicas, not " + std::to_string(primary.replicas));
  return base::ok();
}

std::string next_group_rank(const Maps& members) {
  return std::to_string(members.empty() ? 1 : group_member(*members.back()).rank + 1);
}

base::Status join_group(model::ops::CreateTable& create, const Maps& members, base::Random& random) {
  const auto& primary = *members.front();
  model::Metadata table;
  table.name = create.name;
  table.keyspace = create.keyspace;
  table.replication = create.replication;
  table.options = create.options;
  TRY(check_fits(primary, table));
  if (create.replicas != primary.replicas)
    return base::fail(base::Code::conflict, "group " + group_member(primary).group + " has " +
                                                std::to_string(primary.replicas) + " replicas; omit --replicas");
  std::erase_if(create.options, [](const auto& option) { return is_layout_option(option.first); });
  for (const auto& [name, value] : primary.options)
    if (is_layout_option(name) || name == kGroupOption) create.options[name] = value;
  create.options[kGroupRankOption] = next_group_rank(members);
  create.partitions.clear();
  for (const auto& pattern : primary.partitions) {
    auto& p = create.partitions.emplace_back();
    p.id = model::PartitionId::draw(random);
    p.interval = pattern.interval;
    for (const auto& server : target_servers(pattern))
      p.assignments.push_back({server, model::AssignmentId::draw(random)});
  }
  return base::ok();
}

std::vector<model::Operation> next_group_step(const model::Metadata& primary, const model::Metadata& secondary,
                                              const std::set<model::ServerId>& live, base::Random& random) {
  if (!check_fits(primary, secondary)) return {};
  return GroupStep(primary, secondary, live, random).decide();
}

size_t partitions_behind(const model::Metadata& primary, const model::Metadata& secondary,
                         const model::Interval& keys) {
  return std::count_if(secondary.partitions.begin(), secondary.partitions.end(), [&](const model::Partition& p) {
    const auto& pattern = *primary.find(p.interval.begin);
    return !p.interval.intersect(keys).empty() && (p.interval != pattern.interval || !rests_with(p, pattern));
  });
}

}  // namespace cantle::route
