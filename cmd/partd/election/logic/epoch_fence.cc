#include "cmd/partd/election/logic/epoch_fence.h"

#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::election {

EpochFence::EpochFence(const Self& self, Beacons& beacons)
    : partition_(self.partition),
      beacons_(&beacons),
      promise_(self.promised),
      highest_(self.token.epoch),
      doubt_(!self.whole) {
  beacons_->set_floor(partition_, floor());
}

void EpochFence::observe(base::Instant now, model::Epoch epoch) {
  if (epoch <= highest_) return;
  highest_ = epoch;
  highest_at_ = now;
  beacons_->set_floor(partition_, floor());
}

bool EpochFence::reject_record(model::Epoch epoch, base::Instant sent, Outbox& out) {
  if (epoch >= highest_ && epoch.next() >= std::max(promise_, requested_)) return false;
  // A read sent before the newer epoch was seen is only slow.
  if (sent > highest_at_ && !std::exchange(rollback_logged_, true))
    out.add(Say{base::Level::error, "ignoring the leader record: the coordination service went back to epoch " +
                                        to_string(epoch) + " from " + to_string(floor())});
  return true;
}

void EpochFence::seal(model::Epoch epoch, Outbox& out) {
  CHECK(epoch >= promise_);
  requested_ = epoch;
  beacons_->set_floor(partition_, floor());
  stage_ = Writing{};
  out.add(Seal{epoch});
}

bool EpochFence::complete(base::Instant now, const Sealed& in, Outbox& out) {
  if (!sealing() || in.promised != requested_) return false;
  if (in.log) {
    stage_ = Ready{};
    promise_ = in.promised;
    if (std::exchange(doubt_, false)) doubted_ = in.promised;
  } else {
    stage_ = Ready{now + kReadAgainMost};
    const bool closed = in.log.error().code == base::Code::unavailable;  // by a shutdown or the replica's removal
    out.add(Say{closed ? base::Level::info : base::Level::error,
                "cannot persist the promise for epoch " + to_string(in.promised) + ": " + to_string(in.log.error())});
  }
  return true;
}

}  // namespace cantle::proto::election
