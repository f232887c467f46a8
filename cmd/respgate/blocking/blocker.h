// Blocker: holds the blocked commands of one gateway, and runs them again when their keys change.
//
// A commit of this gateway wakes waiters at once. Other writes are found by polling the keys' versions, with one
// request per partition so that an outage delays only its own keys. A watch would carry every page of the table, or
// need one feed per key.
//
// Invariant: a wait never ends while its command is running, because that run may be committing a pop.
#pragma once

#include "cmd/respgate/blocking/logic/wait_queue.h"
#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/server/access.h"
#include "lib/io/timer.h"

namespace cantle::respgate {

class Blocker {
 public:
  using Ticket = WaitQueue::Ticket;
  struct Waiter {
    Table table;
    bool writes = false;
    std::function<void()> retry{};     // runs the command, and then calls found_nothing() or remove()
    std::function<void(Reply)> end{};  // the waiter has been removed, and this is its reply
  };

  explicit Blocker(io::Loop& loop) : loop_(loop) {}

  base::Result<Ticket> add(Waiter waiter, const Wait& wait);  // the error is a reply
  void remove(Ticket ticket);
  void found_nothing(Ticket ticket, const KeyVersions& seen);
  // Ends the wait with this reply, from the loop, unless a run in progress finds something.
  void interrupt(Ticket ticket, Reply reply);
  void written(const std::string& key);
  size_t size() const { return blocked_.size(); }

 private:
  struct Blocked {
    Waiter waiter;
    std::unique_ptr<io::Timer> timer{};
    std::optional<Reply> ending{};
  };

  void end_if_due(Ticket ticket);
  void run_ready();
  void poll();
  void poll_keys(const Table& table, const std::vector<std::string>& keys);
  void check_standby();

  io::Loop& loop_;
  WaitQueue queue_;
  std::map<Ticket, Blocked> blocked_;
  std::set<std::string> polling_;
  base::Instant standby_check_due_;
  bool starting_ = false;
  io::Timer poll_timer_{loop_, [this] { poll(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
