// Bandwidth: each host has one full-duplex link to a switch, with a queue in each direction.
//
// A flow is one direction of a connection, and delivers its messages in order. Like TCP, it keeps only one window of
// bytes in the queues. Busy flows therefore share a link equally, and a message on an idle flow waits for at most one
// window of each of them.
#pragma once

#include <list>
#include <map>
#include <string>

#include "test/sim/scheduler.h"

namespace cantle::sim {

struct LinkSpeed {
  uint64_t mbit = 0;  // per second; 0: unlimited
  Duration delay{};   // in each direction
};

class Bandwidth {
 public:
  struct Port {
    LinkSpeed speed;
    Instant out_free_at, in_free_at;
  };
  // Must stay in place until the run ends.
  struct Flow {
    Port *from = nullptr, *to = nullptr;  // the same within a host, where nothing is limited
    std::list<std::pair<size_t, Fn>> messages;
    size_t backlog = 0;  // bytes not yet transmitted
    size_t partial = 0;  // transmitted bytes of the first message
    bool busy = false;

    // If false, a message needs no send().
    bool limited() const { return busy || (from != to && from->speed.mbit + to->speed.mbit != 0); }
    Duration delay() const { return from == to ? Duration{} : from->speed.delay + to->speed.delay; }
    void discard();
  };

  explicit Bandwidth(Scheduler& scheduler) : scheduler_(scheduler) {}

  Port& port(const std::string& host) { return ports_[host]; }
  // Calls `transmitted` when the last byte has passed both links. The caller adds Flow::delay().
  void send(Flow& flow, size_t bytes, Fn transmitted);

 private:
  void send_window(Flow& flow);
  Instant reserve(Instant& free_at, uint64_t mbit, size_t bytes) const;

  Scheduler& scheduler_;
  std::map<std::string, Port> ports_;
};

}  // namespace cantle::sim
