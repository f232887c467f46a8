#include "lib/client/lock/logic/wait_queue.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>
#include <absl/strings/str_cat.h>

#include <algorithm>
#include <utility>

#include "lib/common/base/integer.h"

namespace cantle::proto::lock {
namespace {

constexpr base::Duration kWaiterGraceMax = std::chrono::seconds(1);
constexpr uint64_t kWaiterLifetimeMinMs = 1000;

std::string format_waiters(const std::vector<Waiter>& waiters) {
  std::string text;
  for (const auto& waiter : waiters)
    absl::StrAppend(&text, waiter.id, " ", base::to_ms(waiter.lifetime), " ", waiter.heartbeat, "\n");
  return text;
}

// Removes a number and the character `end` after it. Waiters write no leading zeros.
std::optional<uint64_t> take_number(std::string_view& text, char end) {
  const size_t length = text.find(end);
  if (length == std::string_view::npos || (length > 1 && text.starts_with('0'))) return std::nullopt;
  return base::parse_integer<uint64_t>(std::exchange(text, text.substr(length + 1)).substr(0, length));
}

// Empty: the text is not a queue.
std::vector<Waiter> parse_waiters(std::string_view text) {
  std::vector<Waiter> waiters;
  absl::flat_hash_set<uint64_t> ids(std::min<size_t>(std::ranges::count(text, '\n'), kWaitersMax));
  while (!text.empty() && waiters.size() < kWaitersMax) {
    const auto id = take_number(text, ' '), ms = take_number(text, ' '), heartbeat = take_number(text, '\n');
    if (!id || !ms || !heartbeat || *ms < kWaiterLifetimeMinMs ||
        std::cmp_greater(*ms, base::to_ms(kWaiterLifetimeMax)))
      return {};
    // An append with an unknown outcome may have been repeated.
    if (ids.insert(*id).second) waiters.push_back({*id, std::chrono::milliseconds(*ms), *heartbeat});
  }
  return waiters;
}

}  // namespace

base::Duration Waiter::grace() const { return std::min(lifetime / 2, kWaiterGraceMax); }

void WaitQueue::update(const std::optional<Record>& record, base::Instant sent, base::Instant now) {
  auto waiters = record ? parse_waiters(record->value) : std::vector<Waiter>();
  absl::flat_hash_map<uint64_t, const Waiter*> before(waiters_.size());
  for (const auto& waiter : waiters_) before[waiter.id] = &waiter;
  for (auto& waiter : waiters) {
    const auto known = before.find(waiter.id);
    waiter.seen = known != before.end() && known->second->heartbeat == waiter.heartbeat ? known->second->seen : now;
    waiter.silent = waiter.id != own_id_ && sent - waiter.seen >= waiter.lifetime * 3 / 5;
  }
  waiters_ = std::move(waiters);
  version_ = record ? std::optional(record->version) : std::nullopt;
  foreign_ = record && waiters_.empty();
}

std::vector<Waiter>::const_iterator WaitQueue::own_entry() const {
  return std::ranges::find(waiters_, own_id_, &Waiter::id);
}

bool WaitQueue::joined() const { return own_entry() != waiters_.end(); }

// Holders leave the queue late if their writes keep conflicting with those of new waiters.
size_t WaitQueue::position(uint64_t current) const {
  const auto own = own_entry(), named = std::ranges::find(waiters_, current, &Waiter::id);
  if (own == waiters_.end()) return 0;
  return static_cast<size_t>(own - (named == waiters_.end() ? waiters_.begin() : std::min(named, own)));
}

std::optional<Waiter> WaitQueue::successor() const {
  const auto next =
      std::ranges::find(joined() ? own_entry() + 1 : waiters_.begin(), waiters_.end(), false, &Waiter::silent);
  return next == waiters_.end() ? std::nullopt : std::optional(*next);
}

base::Duration WaitQueue::grace_ahead() const {
  base::Duration sum{};
  for (auto waiter = waiters_.begin(), own = own_entry(); waiter != own; ++waiter)
    if (!waiter->silent) sum += waiter->grace();
  return sum;
}

base::Duration WaitQueue::shortest_lifetime() const {
  auto shortest = kWaiterLifetime;
  for (const auto& waiter : waiters_) shortest = std::min(shortest, waiter.lifetime);
  return shortest;
}

// Ten heartbeats per lifetime then keep the record busy for a third of the time.
base::Duration WaitQueue::lifetime_needed(base::Duration write_time) const {
  return std::min(30 * std::ssize(waiters_) * write_time, kWaiterLifetimeMax);
}

std::optional<std::string> WaitQueue::entry_to_append(const Waiter& own) const {
  if (joined() || foreign_ || waiters_.size() >= kWaitersMax) return std::nullopt;
  return format_waiters({own});
}

model::Expect WaitQueue::unchanged() const { return {.version = version_, .value = {}, .absent = !version_}; }

std::optional<std::string> WaitQueue::value_with(const Waiter& own) const {
  auto waiters = waiters_;
  std::erase_if(waiters, [](const Waiter& waiter) { return waiter.silent; });
  if (joined())
    *std::ranges::find(waiters, own_id_, &Waiter::id) = own;
  else
    waiters.push_back(own);
  if (foreign_ || (!joined() && waiters.size() > kWaitersMax)) return std::nullopt;
  return format_waiters(waiters);
}

std::optional<std::string> WaitQueue::value_without_own(bool drop_earlier) const {
  std::vector<Waiter> waiters(drop_earlier ? own_entry() : waiters_.begin(), waiters_.end());
  std::erase_if(waiters, [this](const Waiter& waiter) { return waiter.silent || waiter.id == own_id_; });
  return waiters.empty() ? std::nullopt : std::optional(format_waiters(waiters));
}

}  // namespace cantle::proto::lock
