// WaitQueue: one client's view of the record that lists the waiters of a lock, oldest first.
//
// The record has a line "ID LIFETIME_MS HEARTBEAT" for each waiter. A waiter joins with an append, which cannot lose a
// race against later arrivals; all other changes are compare-and-swaps. It raises its heartbeat at least five times per
// lifetime. Each reader times the heartbeats itself and ignores a waiter that has missed three, so no clocks are
// compared. Only one compare-and-swap succeeds per write time, so a long queue on slow disks needs longer lifetimes.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lib/client/lock/logic/lock_records.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::proto::lock {

constexpr size_t kWaitersMax = 256;  // further entries are ignored, and the next rewrite removes them
constexpr base::Duration kWaiterLifetime = std::chrono::seconds(15);  // unless the lock's TTL is shorter
constexpr base::Duration kWaiterLifetimeMax = std::chrono::seconds(100);

struct Waiter {
  // How long the others leave a free lock to this waiter.
  base::Duration grace() const;

  uint64_t id = 0;
  base::Duration lifetime{};
  uint64_t heartbeat = 0;
  base::Instant seen{};  // when this client first saw that heartbeat
  bool silent = false;
};

class WaitQueue {
 public:
  explicit WaitQueue(uint64_t own_id) : own_id_(own_id) {}

  // Takes the record's state from a request that was sent at `sent`. Unset: there is no record.
  void update(const std::optional<Record>& record, base::Instant sent, base::Instant now);
  void clear() { update(std::nullopt, {}, {}); }

  bool joined() const;
  bool is_full_of_others() const { return waiters_.size() >= kWaitersMax && !joined(); }
  // How many entries before this one's remain to be served, starting with that of `current` if it has one.
  size_t position(uint64_t current) const;
  // The first live waiter after this one or, if this one has not joined, the first of all.
  std::optional<Waiter> successor() const;
  // The sum of the grace periods of the live waiters before this one.
  base::Duration grace_ahead() const;
  base::Duration shortest_lifetime() const;  // at most kWaiterLifetime
  // The lifetime that lets all waiters send their heartbeats in time.
  base::Duration lifetime_needed(base::Duration write_time) const;
  base::Duration own_lifetime() const { return own_entry()->lifetime; }  // requires joined()

  // What to append to join. Unset: it has joined, the queue is full, or the record is not a queue.
  std::optional<std::string> entry_to_append(const Waiter& own) const;
  // The condition for writing one of the next two values. Both omit the silent waiters.
  model::Expect unchanged() const;
  // Adds this waiter, or replaces its entry. Unset: the queue is full, or the record is not a queue.
  std::optional<std::string> value_with(const Waiter& own) const;
  // Unset: nobody is left. A holder also drops the earlier waiters, which have had their turn.
  std::optional<std::string> value_without_own(bool drop_earlier) const;

 private:
  std::vector<Waiter>::const_iterator own_entry() const;

  const uint64_t own_id_;
  std::vector<Waiter> waiters_;
  std::optional<model::Version> version_;
  bool foreign_ = false;
};

}  // namespace cantle::proto::lock
