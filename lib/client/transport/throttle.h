// Throttle: keeps a client's excess requests unsent, where they cost no work and cannot get an unknown outcome.
//
// A request waits for two reasons:
//   * Its lane's SendWindow is full.
//   * Many have started in this loop iteration. Otherwise a burst could keep the loop from reading replies for so long
//     that they time out.
//
// Requests of one lane start in order, and so do all requests while no window is full.
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>

#include "lib/client/transport/logic/send_window.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"

namespace cantle::client {

class Throttle {
 public:
  using Lane = uint64_t;  // a hash of the partition and the kind of request
  using Resume = std::function<void(bool in_time)>;

  explicit Throttle(io::Loop& loop) : loop_(loop) {}

  // If it is false, call wait().
  bool try_start(Lane lane);
  // Calls `resume` once: when the request may start, or when too little time is left before `deadline`.
  void wait(Lane lane, base::Instant deadline, Resume resume);
  void sent(Lane lane) { windows_[lane].sent(); }
  void answered(Lane lane, bool refused);

 private:
  struct Waiter {
    Lane lane;
    base::Instant expires;
    Resume resume;
  };
  using Queue = std::deque<Waiter>;

  bool has_room(Lane lane) const;
  void drain_soon();
  void drain();
  bool resume_first(Queue& queue);  // false: the callback has destroyed this object
  void expire_by(base::Instant at);
  void expire();

  io::Loop& loop_;
  absl::flat_hash_map<Lane, SendWindow> windows_;  // of lanes in use
  Queue arrivals_;
  std::map<Lane, Queue> blocked_;  // by their windows
  uint64_t turn_ = 0;
  size_t turn_starts_ = 0;
  bool drain_planned_ = false;
  base::Instant expire_at_;
  io::Timer expiry_{loop_, [this] { expire(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::client
