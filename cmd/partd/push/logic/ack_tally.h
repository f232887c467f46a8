// AckTally: which targets of a Plan have been sent one batch, and which have acknowledged it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "cmd/partd/push/logic/context.h"
#include "lib/common/base/check.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::push {

class AckTally {
 public:
  explicit AckTally(std::shared_ptr<const Plan> plan) : plan_(std::move(plan)) {
    CHECK(plan_->targets.size() <= kTargetsMax);
  }

  const Plan& plan() const { return *plan_; }
  std::optional<model::Level> reached() const { return plan_->reached(acked_); }
  bool acked(size_t target) const { return has(acked_, target); }
  bool needs_send(size_t target) const { return !has(acked_ | sent_ | plan_->own, target); }
  bool awaits_answers() const { return sent_ != 0 || strays_ != 0; }

  void sent(size_t target) { sent_ |= bit(target); }
  void ack(size_t target) { acked_ |= bit(target); }
  void ack_local() { acked_ |= plan_->own; }
  // Ends the send to an assignment. Returns the target that its answer counts for, if any.
  std::optional<size_t> answered(const AssignmentId& by) {
    const auto alias = std::ranges::find(aliases_, by, &Alias::first);
    const int found = alias != aliases_.end() ? static_cast<int>(alias->second) : plan_->find(by);
    if (found < 0) {
      if (strays_ > 0) strays_--;
      return std::nullopt;
    }
    sent_ &= ~bit(static_cast<size_t>(found));
    return static_cast<size_t>(found);
  }
  // Returns the servers of the cancelled sends.
  std::vector<ServerId> cancel_sends() { return servers(std::exchange(sent_, 0)); }

  // Discards the server's acknowledgements: the block may not have survived its restart.
  void restarted(const ServerId& server) {
    for (size_t i = 0; i < plan_->targets.size(); i++) {
      if (plan_->targets[i].server != server) continue;
      acked_ &= ~bit(i);
      if (has(sent_, i)) restarted_.push_back(server);
    }
  }
  // True once for each send that was in flight during a restart. Its answer may come from the previous incarnation.
  bool take_restart(const ServerId& server) {
    const auto it = std::ranges::find(restarted_, server);
    if (it == restarted_.end()) return false;
    restarted_.erase(it);
    return true;
  }

  // Switches to the plan of a newer map. Acknowledgements and sends carry over to the same assignment, and to its
  // split or merge successors on the same server. Returns the servers of the sends that no longer count.
  std::vector<ServerId> replan(std::shared_ptr<const Plan> next) {
    uint64_t next_acked = 0, next_sent = 0, unmatched = sent_;
    std::vector<Alias> aliases;
    for (size_t i = 0; i < next->targets.size(); i++)
      for (size_t j = 0; j < plan_->targets.size(); j++) {
        const Target &to = next->targets[i], &from = plan_->targets[j];
        const bool succeeds = from.server == to.server && !from.assignment.none() &&
                              (from.assignment == to.continues || from.assignment == to.continues_high);
        if (from.assignment != to.assignment && !succeeds) continue;
        if (acked(j)) next_acked |= bit(i);
        if (!has(unmatched, j) || has(next_sent, i)) continue;  // a target awaits only one answer
        next_sent |= bit(i);
        unmatched &= ~bit(j);
        if (succeeds) aliases.emplace_back(from.assignment, i);
        for (const auto& [older, target] : aliases_)
          if (target == j) aliases.emplace_back(older, i);
      }
    auto abandoned = servers(unmatched);
    strays_ += abandoned.size();
    plan_ = std::move(next);
    acked_ = next_acked;
    sent_ = next_sent;
    aliases_ = std::move(aliases);
    return abandoned;
  }

 private:
  using Alias = std::pair<AssignmentId, size_t>;  // an older assignment, and the target that its answer counts for

  static uint64_t bit(size_t target) { return uint64_t{1} << target; }
  static bool has(uint64_t mask, size_t target) { return (mask & bit(target)) != 0; }
  std::vector<ServerId> servers(uint64_t mask) const {
    std::vector<ServerId> found;
    for (size_t i = 0; i < plan_->targets.size(); i++)
      if (has(mask, i)) found.push_back(plan_->targets[i].server);
    return found;
  }

  std::shared_ptr<const Plan> plan_;
  uint64_t acked_ = 0, sent_ = 0;  // a bit per target; sent and not yet answered
  size_t strays_ = 0;              // unanswered sends to former targets
  std::vector<Alias> aliases_;
  std::vector<ServerId> restarted_;
};

}  // namespace cantle::proto::push
