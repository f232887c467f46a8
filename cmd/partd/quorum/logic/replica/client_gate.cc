#include "cmd/partd/quorum/logic/replica/client_gate.h"

namespace cantle::proto::quorum {

using base::Code;
using base::Instant;

base::Error ClientGate::not_leader() const {
  base::Error e(Code::not_leader, election_.leader().name.empty() || election_.leader() == self_
                                      ? "no leader is known"
                                      : election_.leader().name + " is the leader");
  if (election_.leader() != self_) e.detail = election_.leader().name;
  return e;
}

base::Status ClientGate::may_write() const {
  const auto* leader = role_.leader();
  if (leader == nullptr || planner_.before_timeline(leader->epoch())) return base::fail(not_leader());
  return base::ok();
}

base::Status ClientGate::may_read(Instant now) const {
  const auto* leader = role_.leader();
  if (leader == nullptr) return base::fail(not_leader());
  if (!leader->serving()) return base::fail(Code::unavailable, "the leader is taking over");
  if (log_.committed_cut()) return base::fail(Code::unavailable, "the partition is being split or merged");
  if (election_.lease_until() <= now)
    return base::fail(Code::unavailable,
                      "the leader's lease has expired: a majority of the replicas has not responded");
  return base::ok();
}

// A replica without even an epoch start has not been bootstrapped, so a missing key would mean nothing.
base::Status ClientGate::may_read_any(model::Lsn shown) {
  if (shown.value == 0) return base::fail(Code::catching_up, "this replica has no data yet");
  return base::ok();
}

base::Status ClientGate::may_read_session(Instant now, model::Lsn shown, model::Lsn seen) const {
  TRY(may_read_any(shown));
  const bool current = may_read(now).has_value() || (heard_at_ != Instant{} && shown >= told_commit_);
  if (shown >= seen && current) return base::ok();
  return base::fail(Code::catching_up,
                    "this replica is behind the position seen by the client or reported by the leader; retry later");
}

model::Lsn ClientGate::shown(model::Lsn visible) const {
  const auto cut = log_.committed_cut();
  return cut ? std::min(visible, cut->at.lsn) : visible;
}

}  // namespace cantle::proto::quorum
