// WaitQueue: decides which blocked commands run again.
//
// The waiters of one key and group form a line. When the key changes, they run in arrival order until one finds
// nothing. Each that is served lets one more run at the same time, so a burst of elements shares commits.
//
// Invariant: a line is either ready, or had nothing to take at its recorded version. Polling therefore finds every
// change, whatever the order of polls and runs.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/model/version.h"

namespace cantle::respgate {

class WaitQueue {
 public:
  using Ticket = uint64_t;                           // grows with each arrival, and is never 0
  using KeyVersion = std::optional<model::Version>;  // none: the key is absent
  using Versions = std::map<std::string, KeyVersion>;

  // A waiter with an empty group has its own lines.
  Ticket add(const Versions& seen, const std::string& group);
  void remove(Ticket ticket);
  // Ends a run. `seen` may omit keys.
  void found_nothing(Ticket ticket, const Versions& seen);
  void changed(const std::string& key);
  void polled(const std::string& key, const KeyVersion& version);

  // The waiters to run now, oldest first. Each runs until found_nothing() or remove().
  std::set<Ticket> start_runs();
  bool running(Ticket ticket) const { return waiters_.at(ticket).started != 0; }
  std::vector<std::pair<std::string, Ticket>> keys() const;  // each with a waiter that is first in its line
  Ticket sleeper(const std::string& key) const;              // the first waiter of a line that is not ready, or 0
  bool has_seen(const std::string& key, const KeyVersion& version) const;  // whether all such lines are at it
  size_t places() const { return places_; }                                // the keys of all waiters, added up

 private:
  using LineId = std::pair<std::string, std::string>;  // key and group
  struct Line {
    KeyVersion version{};
    std::set<Ticket> waiters{};
    bool ready = false;
    size_t window = 1;  // of leading waiters that may run
    uint64_t signalled = 0;
  };
  using Lines = std::map<LineId, Line>;
  struct Waiter {
    std::vector<Lines::iterator> lines{};
    uint64_t started = 0;  // 0 unless it is running
  };

  void signal(Lines::value_type& line);

  Lines lines_;
  std::set<LineId> due_;  // lines that may have a waiter to start
  std::map<Ticket, Waiter> waiters_;
  uint64_t clock_ = 0;  // orders arrivals, signals and runs
  size_t places_ = 0;
};

}  // namespace cantle::respgate
