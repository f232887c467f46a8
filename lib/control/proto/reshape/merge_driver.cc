#include "lib/control/proto/reshape/merge_driver.h"

#include <algorithm>

#include "lib/control/proto/reshape/wait_text.h"

namespace cantle::proto {

using driver::Outcome;
using model::ServerId;

namespace {

const model::Partition* merging(const model::Metadata& map, const model::AttemptId& attempt) {
  const auto* p = map.partitions.by_attempt(attempt);
  return p != nullptr && p->merge && p->merge->attempt == attempt ? p : nullptr;
}

bool holds(const model::CutReport* cut, const ServerId& server) {
  return cut != nullptr && std::find(cut->holders.begin(), cut->holders.end(), server) != cut->holders.end();
}

}  // namespace

std::vector<model::AssignmentId> holders_of_both(const model::Merge& merge, const World& world) {
  const auto* low = world.cut_of(merge.low, merge.attempt);
  const auto* high = world.cut_of(merge.high, merge.attempt);
  std::vector<model::AssignmentId> out;
  for (const auto& a : merge.target.assignments)
    if (holds(low, a.server) && holds(high, a.server)) out.push_back(a.id);
  return out;
}

std::vector<model::AssignmentId> observed_merge(const model::Merge& merge, const World& world) {
  std::vector<model::AssignmentId> out;
  for (const auto& a : merge.target.assignments)
    if (world.has_observed(a.server, merge.since)) out.push_back(a.id);
  return out;
}

std::vector<ServerId> merge_barrier_waits_for(const model::Merge& merge, const World& world) {
  const auto ready = observed_merge(merge, world);
  const bool enough = ready.size() >= majority_of(merge.target.assignments.size());
  std::vector<ServerId> who;
  for (const auto& a : merge.target.assignments)
    if (std::find(ready.begin(), ready.end(), a.id) == ready.end() && (!enough || world.live.contains(a.server)))
      who.push_back(a.server);
  return who;
}

DriverBase::Decision MergeDriver::decide(const World& world) {
  const auto* p = merging(*world.map, attempt_);
  if (p == nullptr) return decide_ended(*world.map);
  const auto& merge = *p->merge;
  seen_ = merge;
  if (abort_reason() != nullptr) return submit(model::ops::AbortMerge{attempt_, merge.low, merge.high});
  if (world.map->replication == model::Replication::quorum) return decide_quorum(merge, world);
  if (auto who = merge_barrier_waits_for(merge, world); !who.empty())
    return wait("servers of the two partitions have not observed the merge", std::move(who));
  return submit(model::ops::FinalizeMerge{attempt_, merge.low, merge.high, observed_merge(merge, world), {}});
}

DriverBase::Decision MergeDriver::decide_quorum(const model::Merge& merge, const World& world) const {
  std::vector<ServerId> leaders;
  bool leaderless = false;
  model::ops::FinalCuts cuts;
  for (const auto* id : {&merge.low, &merge.high}) {
    const auto seen = world.governments.find(*id);
    if (seen == world.governments.end()) return wait("a leader record cannot be read");
    const auto& government = seen->second.government;
    if (const auto* cut = world.cut_of(*id, attempt_)) {
      (id == &merge.low ? cuts.low : cuts.high) = model::ops::FinalCut{cut->at, government.epoch, seen->second.version};
      continue;
    }
    const auto* leader = model::find_voter(government.voters, government.leader);
    if (leader == nullptr)
      leaderless = true;
    else if (leaders.empty() || leaders.front() != leader->server)
      leaders.push_back(leader->server);
  }
  std::vector<ServerId> servers, down;
  for (const auto& a : merge.target.assignments) {
    servers.push_back(a.server);
    if (!world.live.contains(a.server)) down.push_back(a.server);
  }
  if ((leaderless || !leaders.empty()) && servers.size() - down.size() < majority_of(servers.size()))
    return wait_briefly("too few servers are live to commit the merge markers", std::move(down));
  if (leaderless) return wait_briefly("one of the two partitions has no leader", std::move(servers));
  if (!leaders.empty()) return wait_briefly("a leader has not written its merge marker yet", std::move(leaders));
  auto ready = holders_of_both(merge, world);
  if (ready.size() < majority_of(merge.target.assignments.size())) {
    std::vector<ServerId> who;
    for (const auto& a : merge.target.assignments)
      if (std::find(ready.begin(), ready.end(), a.id) == ready.end()) who.push_back(a.server);
    return wait_briefly("the merge markers have not reached a majority yet", std::move(who));
  }
  return submit(model::ops::FinalizeMerge{attempt_, merge.low, merge.high, std::move(ready), cuts});
}

DriverBase::Decision MergeDriver::decide_ended(const model::Metadata& map) const {
  for (const auto& e : map.ended)
    if (e.attempt == attempt_) return end(Outcome::done);
  // `ended` is pruned once everybody knows. Then the target tells: finalized, it is a partition (or has been: what came
  // of it names it as parent, or it has ended in its turn); aborted, nobody ever heard of it.
  if (seen_) {
    const auto& id = seen_->target.id;
    const bool known =
        map.find(id) != nullptr ||
        std::any_of(map.partitions.begin(), map.partitions.end(), [&](const auto& p) { return p.parent == id; }) ||
        model::find_ended(map, id) != nullptr;
    if (known) return end(Outcome::done);
    // Merged again as the higher one, it would have left no trace.
    if (map.find(seen_->low) != nullptr || map.find(seen_->high) != nullptr)
      return end(Outcome::aborted, abort_reason() ? *abort_reason() : abort_text(map.replication, waiting()));
  }
  return end(Outcome::failed, "the merge is not in METADATA: it was already finished or aborted");
}

}  // namespace cantle::proto
