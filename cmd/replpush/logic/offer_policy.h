// OfferPolicy: decides whether a log record is skipped, offered as (key, version) first, or sent directly.
//
// A record's origin is the server that assigned its version. This server's own records are sent directly, unless the
// target probably has them. Other records are offered. If their origin pushes to the target too, they are awaited
// instead: skipped until the origin's delivery report (model::Delivered), which the target relays, covers them.
//
// Invariant: during a repair, settled marks and new reports are ignored, because the target may have lost records.
#pragma once

#include <utility>
#include <vector>

#include "cmd/replpush/logic/stream_position.h"

namespace cantle::proto::mover {

class OfferPolicy {
 public:
  OfferPolicy(const Shared& shared, const Target& target, const StreamPosition& position)
      : shared_(shared), target_(target), position_(position) {}

  void set_settled(std::vector<model::SettledMark> marks) { settled_ = std::move(marks); }
  bool take_reports(const std::vector<model::Delivered>& reports);  // true: they changed
  void forget_reports() { reports_.clear(); }
  void role_assigned();
  void caught_up();
  void lost_contact() { in_contact_ = false; }
  // A target that lacked nearly all of an offer gets the next kDirectBytes without one.
  void offer_answered(size_t offered, size_t lacking);
  bool try_direct(const std::vector<Foreign>& records, size_t bytes);

  bool offers_own() const;
  std::vector<model::ServerNumber> origins_to_await() const;
  bool settled(const model::Version& version) const;
  bool delivered(const model::Version& oldest, const model::Version& newest) const;
  bool origin_pushes(const model::Version& version) const;
  bool origin_finished(const model::Version& version) const;  // it will deliver nothing more

 private:
  bool pushes(const model::ServerId& server) const;

  const Shared& shared_;
  const Target& target_;
  const StreamPosition& position_;
  std::vector<model::SettledMark> settled_;
  std::vector<model::Delivered> reports_;
  size_t direct_bytes_ = 0;
  bool offer_all_ = false;   // the target gets this log from others too: offer every record, and await none
  bool in_contact_ = false;  // the target has been reachable for live sends since it caught up
};

}  // namespace cantle::proto::mover
