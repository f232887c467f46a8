#include <algorithm>

#include "lib/common/model/map/apply_parts.h"

namespace cantle::model::detail {
namespace {

base::Status expect_whole(const Partition& p) {
  TRY(expect_idle(p));
  for (const auto& a : p.assignments)
    if (a.state != AssignmentState::available)
      return conflict("filling", "the replica of partition " + to_string(p.id) + " on " + a.server.name +
                                     " is still being backfilled; retry later");
  return base::ok();
}

base::Status expect_neighbours(const Partition& low, const Partition& high) {
  if (low.interval.end.empty() || low.interval.end != high.interval.begin)
    return refused("merge", "partition " + to_string(high.id) + " does not begin where " + to_string(low.id) + " ends");
  for (const auto& a : low.assignments)
    if (find_assignment(high, a.server) == nullptr)
      return conflict("servers", "server " + a.server.name + " holds partition " + to_string(low.id) + " but not " +
                                     to_string(high.id) + "; move both to the same servers before merging");
  return base::ok();
}

base::Result<Child> make_target(Draft& draft, const Partition& low, const ops::NewChild& spec) {
  if (spec.assignments.size() != low.assignments.size())
    return refused("slot", "the target has " + std::to_string(spec.assignments.size()) +
                               " assignments, the table has " + std::to_string(draft.file.replicas) + " replicas");
  TRY_ASSIGN(auto target, draft_child(draft, low, spec));
  for (const auto& a : target.assignments)
    if (a.source.none())
      return conflict("servers", "server " + a.server.name + " does not hold partition " + to_string(low.id) +
                                     "; the merged partition must be on the same servers as its parents");
  return target;
}

struct Pair {
  Partition low, high;
};
base::Result<Pair> expect_merge(const Draft& draft, const PartitionId& low, const PartitionId& high,
                                const AttemptId& attempt) {
  Pair p;
  TRY_ASSIGN(p.low, draft.partition(low));
  TRY_ASSIGN(p.high, draft.partition(high));
  const auto& merge = p.low.merge;
  if (!merge || merge->attempt != attempt || merge->low != low || merge->high != high || p.high.merge != merge)
    return conflict(
        "attempt", "partitions " + to_string(low) + " and " + to_string(high) + " have no merge " + to_string(attempt));
  return p;
}

base::Status expect_ready(const Child& target, const std::vector<AssignmentId>& ready) {
  const auto is = [](const AssignmentId& id) { return [&id](const Assignment& a) { return a.id == id; }; };
  for (const auto& id : ready)
    if (std::none_of(target.assignments.begin(), target.assignments.end(), is(id)))
      return conflict("ready", "assignment " + to_string(id) + " does not belong to partition " + to_string(target.id));
  const auto n =
      static_cast<size_t>(std::count_if(target.assignments.begin(), target.assignments.end(), [&](const Assignment& a) {
        return std::find(ready.begin(), ready.end(), a.id) != ready.end();
      }));
  if (n < target.assignments.size() / 2 + 1)
    return conflict("ready", std::to_string(n) + " of " + std::to_string(target.assignments.size()) +
                                 " assignments of " + to_string(target.id) + " are ready");
  return base::ok();
}

void take_out(Draft& draft, const Partition& p, const ops::FinalCut* cut) {
  auto e = make_ended(draft, p, p.merge->attempt);
  e.into = p.merge->target.id;
  if (cut != nullptr) e.cut = CutEnd{cut->at, cut->epoch};
  draft.ended(std::move(e));
}

}  // namespace

base::Status apply(Draft& draft, const ops::MergePartitions& op) {
  TRY_ASSIGN(auto low, draft.partition(op.low));
  TRY_ASSIGN(auto high, draft.partition(op.high));
  if (op.attempt.none()) return refused("ids", "a merge needs an operation ID (attempt)");
  TRY(expect_neighbours(low, high));
  TRY(expect_whole(low));
  TRY(expect_whole(high));
  if (slot_count(low) != slot_count(high))
    return conflict("servers", "the table's replica count is changing; merge when routegen status shows no moves");
  TRY_ASSIGN(auto target, make_target(draft, low, op.target));
  low.merge = Merge{op.attempt, low.id, high.id, std::move(target), draft.file.txnseq};
  high.merge = low.merge;
  low.state = high.state = PartitionState::merging;
  draft.changed(std::move(low));
  draft.changed(std::move(high));
  return base::ok();
}

base::Status apply(Draft& draft, const ops::FinalizeMerge& op) {
  TRY_ASSIGN(auto pair, expect_merge(draft, op.low, op.high, op.attempt));
  const auto& [low, high] = pair;
  const auto& merge = *low.merge;
  const bool quorum = draft.file.replication == Replication::quorum;
  if (quorum != op.cuts.has_value() || (quorum && (op.cuts->low.at.lsn.value == 0 || op.cuts->high.at.lsn.value == 0)))
    return refused("cut", quorum ? "finishing a merge in a quorum table requires two merge markers (cuts)"
                                 : "a push table has no merge markers (cuts)");
  TRY(expect_ready(merge.target, op.ready));

  Partition target{.id = merge.target.id,
                   .region = merge.target.region,
                   .interval = {low.interval.begin, high.interval.end},
                   .state = PartitionState::active,
                   .min_txnseq = draft.file.txnseq,
                   .parent = low.id,
                   .parent_region = low.region,
                   .assignments = merge.target.assignments,
                   .split = std::nullopt,
                   .moves = {},
                   .merge = {},
                   .parent_high = high.id,
                   .goal = low.goal.empty() ? high.goal : low.goal,
                   .preferred_leader = low.preferred_leader};
  for (auto& a : target.assignments) {
    a.state = AssignmentState::available;
    a.since = draft.file.txnseq;
  }
  // Both out, the target in, in one transaction: no file has a hole or an overlap (S41).
  take_out(draft, low, quorum ? &op.cuts->low : nullptr);
  take_out(draft, high, quorum ? &op.cuts->high : nullptr);
  draft.changed(std::move(target));
  return base::ok();
}

base::Status apply(Draft& draft, const ops::AbortMerge& op) {
  TRY_ASSIGN(auto pair, expect_merge(draft, op.low, op.high, op.attempt));
  for (auto* p : {&pair.low, &pair.high}) {
    p->merge.reset();
    p->state = PartitionState::active;
    draft.changed(std::move(*p));
  }
  return base::ok();
}

}  // namespace cantle::model::detail
