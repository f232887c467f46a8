// GovernmentReader: the cached leader record and the schedule for reading it again.
//
// The record is read when it is wanted, and otherwise every kReadEvery. It stays wanted until one is accepted.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "cmd/partd/election/logic/outbox.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/check.h"

namespace cantle::proto::election {

// A leader record with the read or swap that it came from.
struct ObservedGovernment : VersionedGovernment {
  RequestSlot source;
};

class GovernmentReader {
 public:
  // Sends a read if one is due, and then allows the next after `interval`.
  void poll(base::Instant now, Outbox& out, base::Duration interval = kVotingReadEvery);
  // Returns the record if the pending read succeeded. The caller decides whether to accept it.
  std::optional<ObservedGovernment> complete(base::Instant now, const GovernmentRead& in);
  void accept(base::Instant now, ObservedGovernment observed);

  // Asks for a read as soon as the interval allows.
  void want() { wanted_ = true; }
  void want_if_due(base::Instant now) { wanted_ = wanted_ || now >= not_before_; }
  void want_now(base::Instant now) { want_at(std::min(not_before_, now)); }
  void want_at(base::Instant at) {
    want();
    defer(at);
  }
  // Like want(), but abandons a pending read with a lower number.
  void want_from(uint64_t number);
  void defer(base::Instant until) { not_before_ = until; }
  // Brings the periodic read forward.
  void refresh_by(base::Instant at) { refresh_at_ = std::min(refresh_at_, at); }

  bool has_record() const { return record_.has_value(); }
  const ObservedGovernment& record() const {
    CHECK(record_);
    return *record_;
  }
  const model::Government& government() const { return record().government; }
  bool idle() const { return record_ && !wanted_ && !request_.pending(); }
  void schedule(NextWakeup& wakeup) const {
    if (wanted_ && !request_.pending()) wakeup.add(not_before_);
  }

 private:
  std::optional<ObservedGovernment> record_;
  RequestSlot request_;
  bool wanted_ = true;
  base::Instant not_before_, refresh_at_;
  base::Backoff backoff_{kReadAgain, kReadAgainMost};
};

}  // namespace cantle::proto::election
