// The connections ("lanes") between two servers: which one a message takes, and how long output waits in each.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string_view>
#include <utility>

#include "lib/common/base/time.h"

namespace cantle::proto {

enum class LinkLane : uint8_t {
  control,  // heartbeats, elections and health probes
  small,    // everything else
  large,    // large writes and blocks, and log catch-up
  forward,  // clients' writes, which must stay in order whatever their size
  read,     // reads of single keys, whose replies may be of any size
  bulk,     // requests with large replies
};
constexpr size_t kLinkLanes = 6;

// `crowded`: the small lane has a backlog, so only the smallest messages stay in it.
LinkLane lane_for(std::string_view method, size_t bytes, bool crowded);
bool is_transfer_method(std::string_view method);  // it times out only on lack of progress

// Keeps a replication stream in the large lane until its large messages have arrived, so that small ones do not
// overtake them. Followers tolerate the reordering that a change of lane can still cause.
class StreamLanes {
 public:
  // `delay`: the large lane's.
  LinkLane choose(base::Instant now, uint64_t stream, LinkLane wanted, base::Duration delay);
  // True if a replication message of this size takes the small lane. `stream` may be 0, for none.
  bool stays_small(uint64_t stream, size_t bytes) const;
  bool crowded() const { return crowded_; }
  void set_crowded(bool on) { crowded_ = on; }

 private:
  std::map<uint64_t, base::Instant> last_large_;
  base::Instant sweep_at_{};
  bool crowded_ = false;
};

// Measures the age of a connection's oldest undelivered output, from samples of its positions.
class Backlog {
 public:
  bool sample(base::Instant now, uint64_t written, uint64_t delivered);  // true: more was delivered
  bool empty() const { return marks_.empty(); }
  base::Duration delay() const { return delay_; }  // as of the last sample; zero if little is waiting
  bool stalled(base::Instant now) const;

 private:
  std::deque<std::pair<uint64_t, base::Instant>> marks_;  // output up to this position was written by then
  uint64_t delivered_ = 0;
  base::Instant progress_at_{};
  base::Duration delay_{};
};

}  // namespace cantle::proto
