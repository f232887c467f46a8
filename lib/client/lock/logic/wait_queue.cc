#include "lib/client/lock/logic/wait_queue.h"

#include <algorithm>
#include <set>
#include <sstream>

namespace cantle::proto::lock {
namespace {

constexpr base::Duration kWaiterGraceMax = std::chrono::seconds(1);
constexpr int64_t kWaiterLifetimeMinMs = 1000;

std::string format_waiters(const std::vector<Waiter>& waiters) {
  std::string text;
  for (const auto& waiter : waiters)
    text += std::to_string(waiter.id) + " " + std::to_string(base::to_ms(waiter.lifetime)) + " " +
            std::to_string(waiter.heartbeat) + "\n";
  return text;
}

// Empty: the text is not a queue.
std::vector<Waiter> parse_waiters(const std::string& text) {
  std::vector<Waiter> waiters;
  std::istringstream in(text);
  in.imbue(std::locale::classic());
  Waiter waiter;
  for (int64_t ms = 0; in >> waiter.id >> ms >> waiter.heartbeat;) {
    if (ms < kWaiterLifetimeMinMs || ms > static_cast<int64_t>(base::to_ms(kWaiterLifetimeMax))) break;
    waiter.lifetime = std::chrono::milliseconds(ms);
    waiters.push_back(waiter);
  }
  if (format_waiters(waiters) != text) waiters.clear();
  // An append with an unknown outcome may have been repeated.
  std::set<uint64_t> ids;
  std::erase_if(waiters, [&](const Waiter& entry) { return !ids.insert(entry.id).second; });
  return waiters;
}

}  // namespace

base::Duration Waiter::grace() const { return std::min(lifetime / 2, kWaiterGraceMax); }

void WaitQueue::update(const std::optional<Record>& record, base::Instant sent, base::Instant now) {
  auto waiters = record ? parse_waiters(record->value) : std::vector<Waiter>();
  for (auto& waiter : waiters) {
    const auto known = std::ranges::find(waiters_, waiter.id, &Waiter::id);
    waiter.seen = known != waiters_.end() && known->heartbeat == waiter.heartbeat ? known->seen : now;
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
  auto shortest = kWaiterLifetimeMax;
  for (const auto& waiter : waiters_) shortest = std::min(shortest, waiter.lifetime);
  return shortest;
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
