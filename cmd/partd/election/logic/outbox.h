// Effects, request numbers and wake-up times, used by all parts of Election.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "cmd/partd/election/logic/election_types.h"

namespace cantle::proto::election {

// Collects the effects of a step. All requests are numbered from one sequence, so a part can tell whether a request was
// sent after an event by comparing its number with next_number() at that event.
class Outbox {
 public:
  template <class E>
  void add(E effect) {
    effects_.emplace_back(std::move(effect));
  }
  Effects take() { return std::exchange(effects_, {}); }
  uint64_t take_number() { return next_number_++; }
  uint64_t next_number() const { return next_number_; }

 private:
  Effects effects_;
  uint64_t next_number_ = 1;
};

// The latest request of one kind. Answers to earlier ones are ignored.
class RequestSlot {
 public:
  uint64_t send(base::Instant now, Outbox& out) {
    pending_ = true;
    sent_ = now;
    return number_ = out.take_number();
  }
  // Both return whether they ended a pending request.
  bool complete(uint64_t answered) { return answered == number_ && abandon(); }
  bool abandon() { return std::exchange(pending_, false); }

  bool pending() const { return pending_; }
  // Pending and not timed out.
  bool busy(base::Instant now) const { return pending_ && now < sent_ + kAnswerMost; }
  uint64_t number() const { return number_; }
  base::Instant sent() const { return sent_; }

 private:
  uint64_t number_ = 0;
  base::Instant sent_;
  bool pending_ = false;
};

// The earliest future deadline. Overdue work is ignored: it is waiting for an input or for the periodic tick.
class NextWakeup {
 public:
  NextWakeup(base::Instant now, base::Duration limit) : now_(now), next_(now + limit) {}
  void add(base::Instant due) {
    if (due > now_) next_ = std::min(next_, due);
  }
  base::Instant get() const { return next_; }

 private:
  base::Instant now_, next_;
};

}  // namespace cantle::proto::election
