#include "cmd/replpush/logic/offer_policy.h"

#include <algorithm>

namespace cantle::proto::mover {

using model::AssignmentState;

bool OfferPolicy::take_reports(const std::vector<model::Delivered>& reports) {
  if (reports == reports_ || position_.repair() != 0) return false;
  reports_ = reports;
  return true;
}

// A target that is younger than its table may have been bootstrapped while this process was down.
void OfferPolicy::role_assigned() {
  if (target_.state == AssignmentState::initializing || (position_.lsn().value == 0 && target_.since.value > 1))
    offer_all_ = true;
}

void OfferPolicy::caught_up() {
  in_contact_ = true;
  offer_all_ = offer_all_ && target_.state == AssignmentState::initializing;
  direct_bytes_ = 0;
}

void OfferPolicy::offer_answered(size_t offered, size_t lacking) {
  direct_bytes_ = offered > 0 && lacking * 10 >= offered * 9 ? kDirectBytes : 0;
}

// Records that the target wrote, or may get from their origin, are always offered. Otherwise two servers could send
// each other's records back and forth forever.
bool OfferPolicy::try_direct(const std::vector<Foreign>& records, size_t bytes) {
  const auto may_have = [&](const Foreign& f) {
    const auto origin = shared_.numbers.find(f.entry.version.server());
    return (origin != shared_.numbers.end() && origin->second == target_.server) || origin_pushes(f.entry.version);
  };
  if (direct_bytes_ == 0 || std::ranges::any_of(records, may_have)) return false;
  direct_bytes_ -= std::min(direct_bytes_, bytes);
  return true;
}

// Live marks stop before records that their origin has not declared settled, although live sends continue past them.
bool OfferPolicy::offers_own() const {
  return direct_bytes_ == 0 &&
         (offer_all_ || ((in_contact_ || position_.repair() != 0) && target_.state == AssignmentState::available));
}

std::vector<model::ServerNumber> OfferPolicy::origins_to_await() const {
  std::vector<model::ServerNumber> numbers;
  if (target_.state != AssignmentState::available || !target_.whole || offer_all_ || offers_own()) return numbers;
  for (const auto& [number, server] : shared_.numbers)
    if (pushes(server)) numbers.push_back(number);
  return numbers;
}

// A settled record is durable on every assignment that was in the map at mark.txnseq.
bool OfferPolicy::settled(const model::Version& version) const {
  if (target_.state != AssignmentState::available && target_.state != AssignmentState::leaving) return false;
  if (position_.repair() != 0) return false;
  return std::ranges::any_of(settled_, [&](const auto& mark) {
    return mark.version.server() == version.server() && mark.version.incarnation() == version.incarnation() &&
           version <= mark.version && target_.since <= mark.txnseq;
  });
}

bool OfferPolicy::delivered(const model::Version& oldest, const model::Version& newest) const {
  return std::ranges::any_of(reports_, [&](const auto& d) {
    return d.from.server() == newest.server() && d.from.incarnation() == newest.incarnation() && d.from <= oldest &&
           newest < d.before;
  });
}

bool OfferPolicy::origin_pushes(const model::Version& version) const {
  if (offer_all_) return false;
  const auto origin = shared_.numbers.find(version.server());
  return origin != shared_.numbers.end() && origin->second != target_.server && pushes(origin->second);
}

bool OfferPolicy::origin_finished(const model::Version& version) const {
  return !origin_pushes(version) ||
         std::ranges::any_of(reports_, [&](const auto& d) { return d.all && d.from.server() == version.server(); });
}

bool OfferPolicy::pushes(const model::ServerId& server) const {
  const auto peer = shared_.peers.find(server);
  return peer != shared_.peers.end() && peer->second.live && std::ranges::contains(target_.others, server);
}

}  // namespace cantle::proto::mover
