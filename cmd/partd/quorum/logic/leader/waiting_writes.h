// WaitingWrites: a bounded queue of the writes that have no log position yet. A write that fails here did not happen.
#pragma once

#include <algorithm>
#include <deque>
#include <utility>

#include "cmd/partd/quorum/logic/quorum_types.h"
#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

constexpr size_t kWaitingMax = 16384;
constexpr size_t kWaitingBytesMax = size_t{64} << 20;
constexpr uint32_t kNoQuorumRetryMs = 100;

struct WaitingWrite {
  RequestId id = 0;
  size_t bytes = 0;
  base::Instant deadline;
};

class WaitingWrites {
 public:
  // Fails the write if the queue is full.
  void push(const WaitingWrite& write, Effects& out) {
    if (queue_.size() >= kWaitingMax || bytes_ + write.bytes > kWaitingBytesMax) {
      base::Error full(base::Code::overloaded,
                       "too many writes are waiting for a majority of the replicas; retry later");
      full.retry_after_ms = kNoQuorumRetryMs;
      out.emplace_back(Reply{write.id, base::fail(std::move(full))});
      return;
    }
    bytes_ += write.bytes;
    queue_.push_back(write);
  }
  // Fails the writes whose deadline has passed.
  void expire(base::Instant now, const base::Error& why, Effects& out) {
    std::erase_if(queue_, [&](const WaitingWrite& write) {
      if (now < write.deadline) return false;
      out.emplace_back(Reply{write.id, base::fail(why)});
      bytes_ -= write.bytes;
      return true;
    });
  }
  void fail_all(const base::Error& why, Effects& out) {
    for (const auto& write : queue_) out.emplace_back(Reply{write.id, base::fail(why)});
    queue_.clear();
    bytes_ = 0;
  }

  // A drain is wake(), because the log may have room, then any number of pop(), then end_drain().
  void wake() { awake_ = !queue_.empty(); }
  WaitingWrite pop() {
    CHECK(awake_ && !queue_.empty());
    popped_ = true;
    const WaitingWrite write = queue_.front();
    queue_.pop_front();
    bytes_ -= write.bytes;
    return write;
  }
  void end_drain() { awake_ = popped_ = false; }

  bool empty() const { return queue_.empty(); }
  bool awake() const { return awake_; }
  bool popped() const { return popped_; }  // in this drain
  bool has_expired(base::Instant now) const {
    return std::ranges::any_of(queue_, [&](const WaitingWrite& write) { return now >= write.deadline; });
  }

 private:
  std::deque<WaitingWrite> queue_;
  size_t bytes_ = 0;
  bool awake_ = false, popped_ = false;
};

}  // namespace cantle::proto::quorum
