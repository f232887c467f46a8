// ConnectionSet: the listeners and connections of a gateway. It limits their number, checks their deadlines
// periodically, closes the most stalled ones while they buffer too much, and drains them on shutdown.
//
// A Connection provides check_deadlines(), drain(), close(), last_active() and count_buffered().
// Threads: the loop's.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "lib/common/base/log.h"
#include "lib/common/io/listener.h"
#include "lib/common/io/log_gate.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"

namespace cantle::io {

// The bytes that all connections hold, as each last counted them.
struct BufferBudget {
  size_t limit = 0, used = 0;
  std::function<void()> exceeded{};  // set by the ConnectionSet; a connection calls it when `used` passes the limit

  void recount(size_t& share, size_t bytes) { used = used - std::exchange(share, bytes) + bytes; }
};

template <class Connection>
class ConnectionSet {
 public:
  // The connection must call `closed` to be released. `refuse`: it is over the limit and must report that and close.
  using Factory =
      std::function<std::shared_ptr<Connection>(std::unique_ptr<Conn>, std::function<void()> closed, bool refuse)>;

  // The budget outlives the set.
  ConnectionSet(Loop& loop, size_t limit, BufferBudget& budget, Factory factory)
      : loop_(loop), limit_(limit), budget_(budget), factory_(std::move(factory)) {
    // The delay lets the kernel take this iteration's output first.
    budget.exceeded = [this] {
      if (!shed_timer_.active()) shed_timer_.start(std::chrono::milliseconds(1));
    };
  }

  // Returns the address with its actual port. A null `tls` means plaintext. `prepare` is called for each new
  // connection.
  base::Result<Address> listen(const Address& address, std::shared_ptr<Tls> tls,
                               std::function<void(Connection&)> prepare = {}) {
    auto listener = std::make_unique<Listener>(loop_, [this, prepare](auto conn) {
      auto& accepted = accept(std::move(conn));
      if (prepare) prepare(accepted);
    });
    listener->set_tls(std::move(tls));
    listener->set_room([this] { return connections_.size() < limit_ + kRefusedMax; });
    TRY(listener->listen(address));
    return listeners_.emplace_back(std::move(listener))->address();
  }

  size_t size() const { return connections_.size(); }

  // Stops accepting, and calls `done` when no connection is left.
  void drain(std::function<void()> done) {
    for (const auto& listener : listeners_) listener->close();
    if (connections_.empty()) return loop_.defer(std::move(done));
    drained_ = std::move(done);
    tick();
  }

 private:
  static constexpr base::Duration kTick = std::chrono::milliseconds(250);
  static constexpr size_t kRefusedMax = 64;  // connections over the limit that get an error; further ones are closed

  Connection& accept(std::unique_ptr<Conn> conn) {
    if (connections_.empty()) timer_.start(kTick, kTick);
    const auto id = next_id_++;
    const bool refuse = connections_.size() >= limit_;
    const auto closed = [this, id] { remove(id); };
    return *connections_.emplace(id, factory_(std::move(conn), closed, refuse)).first->second;
  }

  void remove(uint64_t id) {
    connections_.erase(id);
    if (!connections_.empty()) return;
    timer_.stop();
    if (drained_) loop_.defer(std::exchange(drained_, nullptr));
  }

  void tick() {
    for (auto next = connections_.begin(); next != connections_.end();) {
      const auto connection = (next++)->second;
      if (drained_) connection->drain();  // repeated, because a request in progress may have become a stream
      connection->count_buffered();
      connection->check_deadlines();
    }
  }

  void shed() {
    std::vector<std::shared_ptr<Connection>> holders;
    for (const auto& entry : connections_)
      if (entry.second->count_buffered() > 0) holders.push_back(entry.second);
    std::ranges::stable_sort(holders, std::greater(), &Connection::last_active);
    for (; !holders.empty() && budget_.used > budget_.limit; holders.pop_back()) {
      holders.back()->close();
      if (shed_log_.open(loop_.now()))
        base::log(base::Level::warn, "stalled_reader_closed",
                  {{"unsent_bytes_max", budget_.limit}, {"missed", shed_log_.take_missed()}});
    }
  }

  Loop& loop_;
  const size_t limit_;
  BufferBudget& budget_;
  Factory factory_;
  std::map<uint64_t, std::shared_ptr<Connection>> connections_;
  uint64_t next_id_ = 0;
  std::vector<std::unique_ptr<Listener>> listeners_;
  std::function<void()> drained_;
  Timer timer_{loop_, [this] { tick(); }};  // runs while there are connections
  Timer shed_timer_{loop_, [this] { shed(); }};
  LogGate shed_log_;
};

}  // namespace cantle::io
