// Blocker: holds the blocked commands of one gateway, and runs them again when their keys change.
//
// A commit of this gateway wakes waiters at once. KeyMonitor finds the other writes.
//
// Invariant: a wait never ends while its command is running, because that run may be committing a pop.
#pragma once

#include "cmd/respgate/blocking/key_monitor.h"
#include "cmd/respgate/blocking/logic/wait_queue.h"
#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/server/access.h"
#include "lib/common/io/timer.h"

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

  // With Wait::once, the waiter is removed before its only retry().
  base::Result<Ticket> add(Waiter waiter, const Wait& wait);  // the error is a reply
  void remove(Ticket ticket);
  void found_nothing(Ticket ticket, const KeyVersions& seen, const std::string& yielded = {});  // see Wait
  // Ends the wait with this reply, from the loop, unless a run in progress finds something.
  void interrupt(Ticket ticket, Reply reply);
  void written(const std::string& key);
  WaitQueue::Turn turn(Ticket ticket) const { return queue_.turn(ticket); }
  size_t size() const { return blocked_.size(); }

 private:
  struct Blocked {
    Waiter waiter;
    bool once = false;
    size_t keys = 0;
    std::unique_ptr<io::Timer> timer{};
    std::optional<Reply> ending{};
  };

  void end_if_due(Ticket ticket);
  void run_ready();
  void schedule_standby_check();
  void check_standby();

  io::Loop& loop_;
  WaitQueue queue_;
  std::map<Ticket, Blocked> blocked_;
  KeyMonitor monitor_{loop_, queue_, [this](Ticket ticket) -> const Table& { return blocked_.at(ticket).waiter.table; },
                      [this] { run_ready(); }};
  base::Instant standby_check_due_;
  bool starting_ = false;
  io::Timer standby_timer_{loop_, [this] { check_standby(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
