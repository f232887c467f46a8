// StartGate: holds back a client's writes until the watches that it opened before them have started.
//
// A watch starts at the end of each log, as of the time when its server gets the first poll. A write that arrived
// earlier would be missed. Only writes to the ranges that have not started wait, so a partition that is down delays no
// writes to other partitions.
//
// Invariants
//   * A write never waits for a watch that was opened after it.
//   * Writes to the same ranges pass in the order in which they came.
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "lib/common/base/lifetime.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/interval.h"

namespace cantle::client {

class StartGate {
 public:
  struct Range {
    std::string table;
    model::Interval keys;  // routing keys
  };
  using Ranges = std::vector<Range>;
  using Resume = std::function<void(const base::Status&)>;

  explicit StartGate(io::Loop& loop) : loop_(loop) {}

  // Returns the number of a new watch, which is not 0. All keys of its table count as not started.
  uint64_t add(std::string table);
  // Narrows the keys that have not started, and resumes the writes that may pass. Empty: the watch is removed.
  void update(uint64_t watch, std::vector<model::Interval> unstarted);

  uint64_t last() const { return last_; }
  // Whether a watch with a number up to `last_watch` is still starting.
  bool starting(uint64_t last_watch) const { return !watches_.empty() && watches_.begin()->first <= last_watch; }
  // Calls `resume` once, possibly from inside this call. unavailable: the deadline has passed.
  void pass(uint64_t last_watch, Ranges written, base::Instant deadline, Resume resume);

 private:
  struct Write {
    Ranges ranges;
    base::Instant deadline;
    Resume resume;
  };
  struct Starting {
    std::string table;
    std::vector<model::Interval> unstarted;
    std::vector<Write> writes{};  // those for which this is the newest watch in the way

    bool blocks(const Ranges& written) const;
  };
  void expire();

  io::Loop& loop_;
  std::map<uint64_t, Starting> watches_;
  uint64_t last_ = 0;
  io::Timer expiry_{loop_, [this] { expire(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::client
