// WaitQueue: decides which blocked commands run again.
//
// The waiters of one key and group form a line. When the key changes, they run in arrival order until one finds
// nothing. Each that is served lets one more run at the same time, so a burst of elements shares commits.
//
// A pop that finds elements yields to the waiters that have priority, and joins their line. A waiter has priority once
// the key has been found empty at or after its arrival. Otherwise a line would never dissolve while there is a backlog.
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

#include "lib/common/model/version.h"

namespace cantle::respgate {

class WaitQueue {
 public:
  using Ticket = uint64_t;                           // grows with each arrival, and is never 0
  using KeyVersion = std::optional<model::Version>;  // none: the key is absent
  using Versions = std::map<std::string, KeyVersion>;

  // The place of one run of a command.
  struct Turn {
    const WaitQueue* queue = nullptr;  // null: it yields to nobody
    Ticket ticket = 0;                 // 0: it is not waiting
    uint64_t submitted = 0;
  };

  // A waiter with an empty group has its own lines.
  Ticket add(const Versions& seen, const std::string& group);
  // Adds a command that has yielded `key`. With `once`, it runs even if the others leave nothing.
  Ticket add_yielded(const Versions& seen, const std::string& group, const std::string& key, bool once);
  void remove(Ticket ticket);
  // Ends a run. `seen` may omit keys.
  void found_nothing(Ticket ticket, const Versions& seen);
  void yielded(Ticket ticket, const std::string& key);  // ends a run
  void changed(const std::string& key);
  void polled(const std::string& key, const KeyVersion& version);

  Turn turn(Ticket ticket) const;  // for a run that is submitted now
  bool must_yield(const Turn& turn, const std::string& key, const std::string& group) const;
  // If the waiter has yielded and elements may be left, schedules a run that does not yield, and returns true.
  bool claim_run(Ticket ticket);

  // The waiters to run now, oldest first. Each runs until found_nothing(), yielded() or remove().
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
    uint64_t empty_at = 0;  // waiters up to this ticket have priority
    std::set<Ticket> once{};
  };
  using Lines = std::map<LineId, Line>;
  struct Waiter {
    std::vector<Lines::iterator> lines{};
    uint64_t started = 0;  // 0 unless it is running
    unsigned yields = 0;   // since it last found nothing
  };

  Ticket enqueue(const Versions& seen, const std::string& group);
  void signal(Lines::value_type& line);

  Lines lines_;
  std::set<LineId> due_;   // lines that may have a waiter to start
  std::set<Ticket> owed_;  // waiters to start whatever their place
  std::map<Ticket, Waiter> waiters_;
  uint64_t clock_ = 0;  // orders arrivals, signals and runs
  size_t places_ = 0;
};

}  // namespace cantle::respgate
