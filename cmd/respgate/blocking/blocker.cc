#include "cmd/respgate/blocking/blocker.h"

#include <algorithm>

#include "lib/common/base/quota.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/fence.h"

namespace cantle::respgate {

namespace {

constexpr size_t kAwaitedKeysMax = 100'000;
constexpr int64_t kLongestWaitMs = int64_t{1} << 42;  // 139 years, which still fits a Duration
constexpr base::Duration kStandbyCheckDelay = std::chrono::milliseconds(15);
constexpr base::Duration kStandbyCheckInterval = std::chrono::seconds(1);
constexpr base::Duration kRefusedCheckInterval = std::chrono::minutes(1);

}  // namespace

base::Result<Blocker::Ticket> Blocker::add(Waiter waiter, const Wait& wait) {
  const auto own_keys = [&] {
    size_t keys = wait.seen.size();
    for (const auto& [id, other] : blocked_)
      if (other.waiter.table.principal() == waiter.table.principal()) keys += other.keys;
    return keys;
  };
  if (!base::within_quota(kAwaitedKeysMax, queue_.places() + wait.seen.size(), own_keys))
    return base::fail(base::Code::overloaded,
                      "TRYAGAIN the blocked clients of a gateway can wait for 100000 keys in total; add a gateway");
  const auto ticket = wait.yielded.empty() ? queue_.add(wait.seen, wait.group)
                                           : queue_.add_yielded(wait.seen, wait.group, wait.yielded, wait.once);
  auto& entry = blocked_.emplace(ticket, Blocked{std::move(waiter), wait.once, wait.seen.size()}).first->second;
  if (wait.timeout_ms > 0) {
    entry.timer = std::make_unique<io::Timer>(loop_, [this, ticket] { interrupt(ticket, Reply::null_array()); });
    entry.timer->start(std::chrono::milliseconds(std::min(wait.timeout_ms, kLongestWaitMs)));
  }
  monitor_.awaited(wait.seen);
  schedule_standby_check();
  if (!wait.yielded.empty()) loop_.defer(lifetime_.guard([this] { run_ready(); }));
  return ticket;
}

void Blocker::remove(Ticket ticket) {
  queue_.remove(ticket);
  blocked_.erase(ticket);
  run_ready();
}

void Blocker::found_nothing(Ticket ticket, const KeyVersions& seen, const std::string& yielded) {
  yielded.empty() ? queue_.found_nothing(ticket, seen) : queue_.yielded(ticket, yielded);
  monitor_.awaited(seen);
  end_if_due(ticket);
  run_ready();
}

void Blocker::interrupt(Ticket ticket, Reply reply) {
  blocked_.at(ticket).ending = std::move(reply);
  loop_.defer(lifetime_.guard([this, ticket] { end_if_due(ticket); }));
}

void Blocker::end_if_due(Ticket ticket) {
  const auto found = blocked_.find(ticket);
  if (found == blocked_.end() || queue_.running(ticket)) return;
  if (auto reply = found->second.ending) {
    if (queue_.claim_run(ticket)) return run_ready();  // a timeout would claim that the keys were empty
    const auto end = found->second.waiter.end;
    queue_.remove(ticket);
    blocked_.erase(found);
    end(std::move(*reply));
    run_ready();
  }
}

void Blocker::written(const std::string& key) {
  if (blocked_.empty()) return;
  queue_.changed(key);
  run_ready();
}

// A run can finish inside retry(), which then changes the queue.
void Blocker::run_ready() {
  if (std::exchange(starting_, true)) return;
  for (auto tickets = queue_.start_runs(); !tickets.empty(); tickets = queue_.start_runs())
    for (const auto ticket : tickets)
      if (const auto found = blocked_.find(ticket); found != blocked_.end()) {
        const auto retry = found->second.waiter.retry;
        if (found->second.once) remove(ticket);
        retry();
      }
  starting_ = false;
}

void Blocker::schedule_standby_check() {
  if (!standby_timer_.active()) standby_timer_.start(std::max(standby_check_due_ - loop_.now(), kStandbyCheckDelay));
}

// After a switchover, workers must move to the new primary even if their queues are empty.
void Blocker::check_standby() {
  if (blocked_.empty()) return;
  if (loop_.now() < standby_check_due_) return schedule_standby_check();
  standby_check_due_ = loop_.now() + kStandbyCheckInterval;
  schedule_standby_check();
  const auto& newest = *blocked_.rbegin();
  read_access(newest.second.waiter.table,
              lifetime_.guard([this, last = newest.first](const base::Result<model::TableAccess>& access) {
                if (!access && !base::is_retryable(access.error().code))
                  standby_check_due_ = loop_.now() + kRefusedCheckInterval;
                if (!access || !access->closed.value_or(false)) return;
                for (const auto& [ticket, entry] : blocked_)
                  if (ticket <= last && entry.waiter.writes)
                    interrupt(ticket, Reply::error(resp_error(model::fence_error(0), false).text));
              }));
}

}  // namespace cantle::respgate
