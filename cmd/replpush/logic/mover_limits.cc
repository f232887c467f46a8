#include "cmd/replpush/logic/mover_limits.h"

#include <algorithm>
#include <utility>

namespace cantle::proto::mover {

bool StreamSlots::has_room(const Pool& pool, const State& state) {
  return total(pool) < kActiveMax && state.active < kActivePerServerMax;
}

bool StreamSlots::take(const Pool& pool, const StreamId& id) {
  State& state = pools_[pool];
  if (!has_room(pool, state)) {
    state.queued.insert(id);
    return false;
  }
  ++state.active;
  ++total(pool);
  return true;
}

void StreamSlots::release(const Pool& pool) {
  --total(pool);
  if (State& state = pools_.at(pool); --state.active == 0 && state.queued.empty()) pools_.erase(pool);
}

std::optional<StreamId> StreamSlots::next() {
  State* best = nullptr;
  for (auto& [pool, state] : pools_)
    if (!state.queued.empty() && has_room(pool, state) && (best == nullptr || state.active < best->active))
      best = &state;
  if (best == nullptr) return std::nullopt;
  return best->queued.extract(best->queued.begin()).value();
}

base::Instant SendSchedule::reserve(size_t bytes, uint64_t rate, base::Instant now) {
  if (std::exchange(rate_, rate) != rate) free_at_ = now;
  const std::chrono::duration<double> cost(static_cast<double>(bytes) / static_cast<double>(rate));
  free_at_ = std::max(free_at_, now) + std::chrono::duration_cast<base::Duration>(cost);
  return free_at_ + -kBurst;
}

}  // namespace cantle::proto::mover
