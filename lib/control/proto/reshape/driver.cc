#include "lib/control/proto/reshape/driver.h"

#include <utility>

#include "lib/common/base/testing.h"

namespace cantle::proto {

using namespace driver;

bool World::has_observed(const model::ServerId& server, model::TxnSeq txnseq) const {
  const auto it = observed.find(server);
  return it != observed.end() && it->second >= txnseq;
}

std::vector<model::ServerId> World::barrier_waits_for(const std::vector<model::Assignment>& replicas,
                                                      model::TxnSeq since) const {
  std::set<model::ServerId> live_missing, missing;
  std::set<uint32_t> slots, passed;
  for (const auto& a : replicas) {
    slots.insert(a.slot);
    if (has_observed(a.server, since)) {
      passed.insert(a.slot);
      continue;
    }
    missing.insert(a.server);
    if (live.contains(a.server)) live_missing.insert(a.server);
  }
  // The dead are not waited for, as long as a majority has observed: at start they read the current map first.
  const auto& who = passed.size() >= majority_of(slots.size()) ? live_missing : missing;
  return {who.begin(), who.end()};
}

const model::CutReport* World::cut_of(const model::PartitionId& partition, const model::AttemptId& attempt) const {
  const auto seen = governments.find(partition);
  if (seen == governments.end()) return nullptr;
  const auto& cut = seen->second.government.cut;
  return cut && cut->attempt == attempt ? &*cut : nullptr;
}

Effects DriverBase::step(const Input& input) {
  Effects out;
  if (phase_ == Phase::ended) return out;
  std::visit([&](const auto& in) { on(in, out); }, input);
  return out;
}

void DriverBase::on(const Begin& in, Effects& out) {
  if (phase_ == Phase::idle) look(in.now, out);
}

void DriverBase::on(const Tick& in, Effects& out) {
  const bool unanswered = phase_ != Phase::idle && in.now - asked_at_ >= kDriverAnswerWithin;
  // An unanswered change may have been committed: look, never assume (S38).
  if (unanswered || (phase_ == Phase::idle && in.now >= next_look_)) look(in.now, out);
}

void DriverBase::on(const Hint& in, Effects& out) {
  if (phase_ != Phase::idle) {
    hinted_ = true;
  } else if (backoff_.failures() == 0) {  // not while something refuses us: a bell must not make a storm
    look(in.now, out);
  }
}

void DriverBase::on(const AbortAsked& in, Effects& out) {
  if (abort_asked_) return;
  abort_asked_ = true;
  abort_reason_ = in.reason;
  if (phase_ == Phase::idle)
    look(in.now, out);
  else
    hinted_ = true;
}

void DriverBase::on(const Looked& in, Effects& out) {
  if (phase_ != Phase::looking || in.number != number_) return;
  phase_ = Phase::idle;
  if (!in.world || !in.world->map) {
    retry_later(in.now);
    say({in.world ? "the map cannot be read" : "the map cannot be read: " + in.world.error().text, {}}, out);
    return;
  }
  if (in.world->map->dropped) return act(in.now, end(Outcome::failed, "the table was dropped"), out);
  act(in.now, decide(*in.world), out);
}

void DriverBase::on(const Changed& in, Effects& out) {
  if (phase_ != Phase::changing || in.number != number_) return;
  phase_ = Phase::idle;
  if (in.status) {
    // Committed, and then wanted again: the map does not keep what it says. Once more, but not as fast as can be.
    if (made_ == submitted_) {
      refusal_ = "the change was committed but is not in the partition map yet";
      return retry_later(in.now);
    }
    made_ = submitted_;
    backoff_.reset();
    refusal_.clear();
    return look(in.now, out);
  }
  refusal_ = in.status.error().text;
  switch (in.status.error().code) {
    case base::Code::denied:
    case base::Code::no_such_table: return act(in.now, end(Outcome::failed, base::to_string(in.status.error())), out);
    case base::Code::outcome_unknown:  // S27: it may have happened: look at once
      if (backoff_.failures() == 0) {
        retry_later(in.now);
        return look(in.now, out);
      }
      break;
    default: break;
  }
  retry_later(in.now);
}

void DriverBase::look(base::Instant now, Effects& out) {
  phase_ = Phase::looking;
  hinted_ = false;
  asked_at_ = now;
  next_look_ = now + kDriverLookEvery;
  out.emplace_back(Look{++number_});
}

void DriverBase::act(base::Instant now, Decision decision, Effects& out) {
  if (auto* ends = std::get_if<Ended>(&decision.what)) {
    phase_ = Phase::ended;
    out.emplace_back(std::move(*ends));
    return;
  }
  if (auto* change = std::get_if<Submit>(&decision.what)) {
    // After a refusal the same step is tried again only when its time has come.
    phase_ = Phase::changing;
    asked_at_ = now;
    change->number = ++number_;
    std::string why = "committing " + std::string(model::operation_name(change->operation));
    if (!refusal_.empty()) why += "; last answer: " + refusal_;
    say({std::move(why), {}}, out);
    submitted_ = change->operation;
    out.emplace_back(std::move(*change));
    return;
  }
  backoff_.reset();
  refusal_.clear();
  next_look_ = now + decision.look_in;
  say(std::get<Waiting>(std::move(decision.what)), out);
  if (hinted_) look(now, out);
}

void DriverBase::say(Waiting waiting, Effects& out) {
  if (waiting == waiting_) return;
  waiting_ = waiting;
  out.emplace_back(std::move(waiting));
}

void DriverBase::retry_later(base::Instant now) { next_look_ = now + backoff_.next(); }

}  // namespace cantle::proto
