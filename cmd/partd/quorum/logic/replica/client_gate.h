// ClientGate: decides whether a replica may serve a write, or a read at each consistency level. See quorum_replica.h.
#pragma once

#include <algorithm>
#include <utility>

#include "cmd/partd/quorum/logic/replica/role_switch.h"

namespace cantle::proto::quorum {

class ClientGate {
 public:
  ClientGate(model::ServerId self, const Log& log, const Election& election, const MemberPlanner& planner,
             const RoleSwitch& role)
      : log_(log), election_(election), planner_(planner), role_(role), self_(std::move(self)) {}

  void leader_heard(base::Instant now, model::Lsn commit) {
    heard_at_ = now;
    told_commit_ = std::max(told_commit_, commit);
  }

  base::Error not_leader() const;
  base::Status may_write() const;
  base::Status may_read(base::Instant now) const;
  static base::Status may_read_any(model::Lsn shown);
  base::Status may_read_session(base::Instant now, model::Lsn shown, model::Lsn seen) const;
  model::Lsn shown(model::Lsn visible) const;
  base::Instant current_at(base::Instant now) const { return may_read(now) ? now : heard_at_; }

 private:
  base::Instant heard_at_{};  // from a leader, since this process started
  model::Lsn told_commit_;    // the highest that a leader has reported
  const Log& log_;
  const Election& election_;
  const MemberPlanner& planner_;
  const RoleSwitch& role_;
  model::ServerId self_;
};

}  // namespace cantle::proto::quorum
