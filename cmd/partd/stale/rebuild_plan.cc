#include "cmd/partd/stale/rebuild_plan.h"

#include <algorithm>

#include "cmd/partd/engine/tenures.h"
#include "lib/common/model/quorum.h"

namespace cantle::partd {
namespace {

using Overlapping = std::vector<const store::Tenure*>;

// The replicas of `p`, or of the children of its pending split, that the server must hold.
std::vector<store::TenureSpec> assigned_replicas(const model::Metadata& map, const model::Partition& p,
                                                 const model::ServerId& self) {
  const auto mode = map.replication == model::Replication::push ? store::LogMode::push : store::LogMode::quorum;
  std::vector<store::TenureSpec> specs;
  const auto* own = model::find_assignment(p, self);
  if (own != nullptr) specs.push_back({{p.id, own->id}, map.table, p.region, p.interval, mode});
  if (!p.split || mode != store::LogMode::push) return specs;
  const auto add_child = [&](const model::Child& child, const model::Interval& interval) {
    for (const auto& a : child.assignments)
      if (a.server == self && (own == nullptr || a.source != own->id))
        specs.push_back({{child.id, a.id}, map.table, child.region, interval, mode});
  };
  add_child(p.split->low, {p.interval.begin, p.split->point});
  add_child(p.split->high, {p.split->point, p.interval.end});
  return specs;
}

std::set<model::ServerId> holders(const model::Partition& p, const model::ServerId& self) {
  std::set<model::ServerId> servers{self};
  for (const auto& a : p.assignments)
    if (model::answers_reads(a.state)) servers.insert(a.server);
  return servers;
}

bool has_source(const model::Metadata& map, const model::Partition& p, const StaleDirectory& dir,
                const IntactReplicas& intact) {
  // A quorum replica that lags behind even the stale one is no substitute for it. Push logs are not comparable.
  model::LogToken least;
  if (const auto own = dir.ends.find(p.id); own != dir.ends.end() && map.replication == model::Replication::quorum)
    least = model::token_of(own->second);
  return std::any_of(p.assignments.begin(), p.assignments.end(), [&](const auto& a) {
    const auto source = intact.find(a.id);
    return a.server != dir.self && model::answers_reads(a.state) && source != intact.end() &&
           model::token_of(source->second) >= least;
  });
}

// Whether the replica exists, or a split or merge that the map still lists will produce it.
bool derives_from(const model::Metadata& map, const store::TenureSpec& spec, const Overlapping& local) {
  return std::any_of(local.begin(), local.end(), [&](const auto* t) {
    return t->id == spec.id ||
           (t->state == store::TenureState::live && model::find_ended(map, t->id.partition) != nullptr);
  });
}

}  // namespace

IntactReplicas intact_replicas(const model::StatusReply& status) {
  std::set<model::PartitionId> unhealthy;
  for (const auto& problem : status.problems) unhealthy.insert(problem.partition);
  IntactReplicas intact;
  for (const auto& table : status.tables)
    for (const auto& p : table.partitions) {
      const bool leaderless = p.quorum && p.state == "seeking" && p.end.lsn.value != 0;
      if ((p.state == "serving" || leaderless) && (!p.quorum || p.quorum->whole) && !unhealthy.contains(p.id))
        intact[p.assignment] = p.end;
    }
  return intact;
}

RebuildPlan plan_rebuild(const model::Metadata& map, const StaleDirectory& dir, const IntactReplicas& intact) {
  RebuildPlan plan;
  std::set<store::TenureId> kept;
  std::map<store::TenureId, std::set<model::ServerId>> replaced;  // with the holders of the current data
  for (const auto& p : map.partitions) {
    Overlapping local;
    for (const auto& t : dir.replicas)
      if (t.table == map.table && !t.interval.intersect(p.interval).empty()) local.push_back(&t);
    auto specs = assigned_replicas(map, p, dir.self);
    if (local.empty() && specs.empty()) continue;
    const auto servers = holders(p, dir.self);
    const bool keep = std::includes(dir.accepted.begin(), dir.accepted.end(), servers.begin(), servers.end());
    plan.rolls_back = plan.rolls_back || keep;
    if (!keep && !has_source(map, p, dir, intact)) plan.missing.insert(servers.begin(), servers.end());
    for (const auto* t : local) {
      if (keep)
        kept.insert(t->id);
      else
        replaced[t->id].insert(servers.begin(), servers.end());
    }
    for (auto& spec : specs) {
      if (keep && derives_from(map, spec, local)) continue;
      // replpush moves the records of an obsolete push replica to its successors. Nothing does that for a quorum
      // replica, whose successor must therefore not serve as if it were empty.
      spec.whole = keep && (local.empty() || spec.mode == store::LogMode::push);
      plan.create.push_back(std::move(spec));
    }
  }
  for (const auto& t : dir.replicas) {
    const auto by = replaced.find(t.id);
    if (by == replaced.end()) continue;
    if (kept.contains(t.id)) plan.missing.insert(by->second.begin(), by->second.end());  // it cannot be kept in part
    plan.discard.push_back(t);
  }
  return plan.missing.empty() ? plan : RebuildPlan{{}, {}, plan.missing};
}

}  // namespace cantle::partd
