// ReplyBudget: counts the memory of a server's undelivered replies against ServerLimits::output_total.
//
// Large replies are blocks, which count until the last connection has sent them. Each connection also charges its own
// buffers and its queue in the kernel, because a cgroup counts those too. That charge grows with every reply and falls
// only when the connection is measured.
//
// Handlers call has_room() before they build a large reply. For those that cannot, a client's large reply is replaced
// with an error from twice the limit. While anyone lacks room, the server closes clients that have stopped reading.
// Threads: the loop's. Blocks may outlive the budget.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace cantle::rpc {

constexpr size_t kLargeReply = size_t{16} << 10;

class ReplyBudget {
 public:
  using Block = std::shared_ptr<const std::string>;
  struct Charge {
    size_t buffers = 0, kernel = 0;
  };

  // `measure` must call recharge() for every connection.
  ReplyBudget(size_t limit, std::function<void()> measure) : limit_(limit), measure_(std::move(measure)) {}

  bool limited() const { return limit_ != SIZE_MAX; }
  size_t limit() const { return limit_; }
  size_t used() const { return blocks_->bytes + connections_.buffers + connections_.kernel; }
  size_t in_kernel() const { return connections_.kernel; }
  // Whether less than `most` is in use, so one more reply may be built.
  bool has_room(size_t most) { return used() < most || make_room(most); }
  // Whether has_room() has failed since the last call.
  bool take_demand() { return std::exchange(demand_, false); }

  Block adopt(std::string bytes) { return make_block(std::move(bytes), false); }
  // Returns the block of an earlier call if it is equal and still in use.
  Block share(std::string_view bytes);
  // Replaces a connection's charge.
  void recharge(Charge& own, const Charge& next);

 private:
  struct Blocks {
    size_t bytes = 0;
    std::map<std::string_view, std::weak_ptr<const std::string>> shared;  // the keys point into the blocks
  };
  Block make_block(std::string bytes, bool shared);
  bool make_room(size_t most);

  size_t limit_;
  std::function<void()> measure_;
  std::shared_ptr<Blocks> blocks_ = std::make_shared<Blocks>();
  Charge connections_;
  size_t measured_ = 0;  // the lowest charge of the connections since make_room() last measured them
  bool demand_ = false;
};

}  // namespace cantle::rpc
