// FairQueue decides when a client request starts, waits or is refused. partd(8) lists the limits, under Overload.
//
// Gets, scans and writes each have a window of requests in progress, and one FIFO lane per table.
//
// Invariants
//   * A table may always use its equal share of a window, and more while the window has room.
//   * A table's writes start in the order of their arrival.
//   * No request starts after its `expires`. Every pushed job comes back once, from pop() or tick().
//   * A request stops counting after a second, so a stalled partition cannot block the rest of its table.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/time.h"

namespace cantle::proto::admission {

enum class RequestKind : uint8_t { get, scan, write, batch };

class FairQueue {
  struct Lane;

 public:
  struct Job {
    virtual ~Job() = default;
  };
  struct Request {
    std::shared_ptr<Lane> lane{};
    size_t bytes = 0;
    bool batch = false;
    uint64_t generation = 0;  // in which it started
  };
  struct Popped {
    Request request{};
    std::unique_ptr<Job> job{};
    bool started = false;  // false: it has expired
  };

  Request arrive(std::string_view table, RequestKind kind, size_t bytes, base::Instant now);
  bool try_start(Request& request, base::Instant now);
  // False if there is no room, or if the request would probably expire in the queue.
  bool may_wait(const Request& request, base::Instant expires, base::Instant now) const;
  void push(const Request& request, std::unique_ptr<Job> job, base::Instant expires, base::Instant now);
  std::optional<Popped> pop(base::Instant now);
  void finish(const Request& request, base::Instant now);
  // Returns the requests that have expired.
  std::vector<Popped> tick(base::Instant now);

  // The least time that the client of a refused request should wait.
  static base::Duration retry_after(const Request& request, base::Instant now);

  // Whether a table has recently had so many batches outstanding that they count as a bulk load.
  bool loading(base::Instant now) const { return now < loading_until_; }
  // While this is on, bulk loads are paced, and pop() must be polled.
  void set_pacing(bool on) { pacing_ = on; }
  bool pacing() const { return pacing_; }
  // While this is on, a table starts a request only if it has no other of that kind in progress.
  void set_throttled(bool on) { throttled_ = on; }
  // Lowers the size of all queues together. Call it while they are empty.
  void limit_bytes(size_t bytes) { bytes_max_ = std::min(bytes_max_, bytes); }
  size_t size() const { return size_; }

 private:
  struct Usage {
    std::array<size_t, 2> requests{}, bytes{};  // by the parity of the generation
    bool below_share(size_t sharers) const;
    void clear(size_t slot) { requests[slot] = bytes[slot] = 0; }
  };
  struct Window {
    Usage used{};
    std::map<std::string, std::shared_ptr<Lane>, std::less<>> lanes{};
  };
  struct Entry;

  bool may_start(const Lane& lane, bool may_pace, base::Instant now) const;
  void start(Request& request, base::Instant now);
  Popped take(const std::shared_ptr<Lane>& lane, Entry& entry);
  void next_generation();

  std::array<Window, 3> windows_{};
  std::deque<std::shared_ptr<Lane>> backlogged_;
  size_t size_ = 0, queued_bytes_ = 0;
  uint64_t generation_ = 0;
  base::Instant generation_ends_{}, loading_until_{};
  size_t bytes_max_ = size_t{64} << 20;
  bool pacing_ = false, throttled_ = false;
};

}  // namespace cantle::proto::admission
