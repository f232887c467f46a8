#include "cmd/partd/txn/resolver.h"

#include <utility>

namespace cantle::partd::txn {

constexpr size_t kForgetMax = 4000;  // decisions deleted in one block

void Resolver::begin(const model::AttemptId& attempt, std::vector<model::TxnKey> locks) {
  if (const auto [it, is_new] = work_.try_emplace(attempt, Work{std::move(locks)}); is_new)
    resolve(attempt, it->second);
}

void Resolver::resolve(const model::AttemptId& attempt, Work& work) {
  work.busy = true;
  calls_.resolve(attempt, std::exchange(work.left, {}), true, [&work](std::vector<model::TxnKey> left) {
    work.left = std::move(left);
    work.busy = false;
  });
}

void Resolver::forget(const quorum::Replica& r, std::vector<proto::txn::DecisionId> decisions) {
  for (const auto& id : decisions) work_.at(id.attempt).busy = true;
  Job job{Action::forget, r.assignment};
  job.decisions = decisions;
  job.deadline = loop_.now() + kPeerCallMost;
  job.done = [this, sent = std::move(decisions)](const base::Result<model::TxnPartReply>&) {
    for (const auto& id : sent) work_.at(id.attempt).busy = false;
  };
  participant_.run(std::move(job));
}

void Resolver::tick() {
  ticks_++;
  std::vector<model::AttemptId> unresolved;
  std::map<model::AssignmentId, std::vector<proto::txn::DecisionId>> finished;
  if (!entries_.empty())
    for (const auto& [partition, r] : quorum_.replicas.all()) {
      if (!r->machine->serving()) continue;
      const auto replica = r->assignment;
      entries_.each_decision(partition, [&](const std::string& key, const model::TxnEntry& decision) {
        const auto [it, is_new] = work_.try_emplace(decision.attempt);
        auto& work = it->second;
        if (is_new) work.left = decision.locks;
        work.seen = ticks_;
        if (work.busy) return;
        if (!work.left.empty())
          unresolved.push_back(decision.attempt);
        else if (finished[replica].size() < kForgetMax)
          finished[replica].push_back({key, decision.attempt});
      });
    }
  std::erase_if(work_, [&](const auto& entry) { return !entry.second.busy && entry.second.seen != ticks_; });
  for (const auto& attempt : unresolved) resolve(attempt, work_.at(attempt));
  for (auto& [replica, decisions] : finished)
    if (const auto* r = quorum_.replicas.find(replica)) forget(*r, std::move(decisions));
}

}  // namespace cantle::partd::txn
