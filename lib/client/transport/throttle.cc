#include "lib/client/transport/throttle.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/common/io/loop.h"

namespace cantle::client {

namespace {

constexpr base::Duration kThrottleMargin = std::chrono::seconds(2);  // for the attempt itself
constexpr base::Duration kThrottleSweepMin = std::chrono::milliseconds(20);

// A long queue drains in few iterations, even if other work makes them slow.
size_t starts_per_turn(size_t waiting) { return std::max<size_t>(64, waiting / 16); }

}  // namespace

bool Throttle::has_room(Lane lane) const {
  const auto window = windows_.find(lane);
  return window == windows_.end() || window->second.has_room();
}

bool Throttle::try_start(Lane lane) {
  if (const auto turn = loop_.turns(); std::exchange(turn_, turn) != turn) turn_starts_ = 0;
  return arrivals_.empty() && turn_starts_++ < starts_per_turn(0) && !blocked_.contains(lane) && has_room(lane);
}

void Throttle::wait(Lane lane, base::Instant deadline, Resume resume) {
  const auto margin = std::min((deadline - loop_.now()) * 3 / 4, kThrottleMargin);
  arrivals_.push_back({lane, deadline - margin, std::move(resume)});
  drain_soon();
}

void Throttle::answered(Lane lane, bool refused) {
  const auto window = windows_.find(lane);
  const bool wanted = blocked_.contains(lane);
  window->second.answered(refused, wanted);
  if (wanted)
    drain_soon();
  else if (window->second.idle())
    windows_.erase(window);
}

void Throttle::drain_soon() {
  if (!std::exchange(drain_planned_, true)) loop_.next_turn(lifetime_.guard([this] { drain(); }));
}

void Throttle::drain() {
  drain_planned_ = false;
  for (auto it = blocked_.begin(); it != blocked_.end();) {
    auto& [lane, queue] = *it;
    for (size_t left = starts_per_turn(queue.size()); left > 0 && !queue.empty() && has_room(lane); left--)
      if (!resume_first(queue)) return;
    if (!queue.empty() && has_room(lane)) drain_soon();
    if (queue.empty() && windows_[lane].idle()) windows_.erase(lane);
    it = queue.empty() ? blocked_.erase(it) : std::next(it);
  }
  for (size_t left = starts_per_turn(arrivals_.size()); left > 0 && !arrivals_.empty();) {
    auto& first = arrivals_.front();
    if (const auto lane = first.lane; blocked_.contains(lane) || !has_room(lane)) {
      expire_by(first.expires);
      blocked_[lane].push_back(std::move(first));
      arrivals_.pop_front();
    } else {
      if (!resume_first(arrivals_)) return;
      left--;
    }
  }
  if (!arrivals_.empty()) drain_soon();
}

bool Throttle::resume_first(Queue& queue) {
  const auto first = std::move(queue.front());
  queue.pop_front();
  const auto alive = lifetime_.token();
  first.resume(loop_.now() < first.expires);
  return static_cast<bool>(alive);
}

void Throttle::expire_by(base::Instant at) {
  at = std::max(at, loop_.now() + kThrottleSweepMin);
  if (expiry_.active() && expire_at_ <= at) return;
  expire_at_ = at;
  expiry_.start(at - loop_.now());
}

void Throttle::expire() {
  const auto now = loop_.now();
  base::Instant next{base::Duration::max()};
  std::vector<Resume> late;
  for (auto& [lane, queue] : blocked_) {
    for (auto& waiter : queue) {
      if (now >= waiter.expires)
        late.push_back(std::move(waiter.resume));
      else
        next = std::min(next, waiter.expires);
    }
    std::erase_if(queue, [&](const Waiter& waiter) { return now >= waiter.expires; });
  }
  if (next.since_boot != base::Duration::max()) expire_by(next);
  drain_soon();  // removes the empty queues
  const auto alive = lifetime_.token();
  for (const auto& resume : late)
    if (alive) resume(false);
}

}  // namespace cantle::client
