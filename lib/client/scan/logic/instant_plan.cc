#include "lib/client/scan/logic/instant_plan.h"

namespace cantle::client {

InstantPlan::Step InstantPlan::replied(const Reply& reply) {
  replies_++;
  bytes_ += reply.bytes;
  const bool complete = reply.ends_range || (limit_ != 0 && reply.fills_page);
  if (complete) return replies_ == 1 && reply.whole ? Step::deliver : Step::validate;
  const bool is_long =
      reply.fills_page || replies_ >= replies_max_ || bytes_ >= (limit_ != 0 ? kSmallLimitBytes : kSmallReadBytes);
  return is_long ? Step::take_snapshots : Step::read;
}

InstantPlan::Step InstantPlan::validated(Verdict verdict) {
  if (verdict == Verdict::unchanged) return Step::deliver;
  replies_ = bytes_ = 0;
  return verdict == Verdict::changed && ++conflicts_ < kSmallReadAttempts ? Step::read : Step::take_snapshots;
}

}  // namespace cantle::client
