#include "lib/client/txn/logic/contention.h"

#include <algorithm>

namespace cantle::client {

void Contention::conflict(uint64_t now_ms, base::Random& random) {
  if (conflicts++ == 0) first_conflict_ms = last_conflict_ms = now_ms;
  last_run_ms = now_ms - std::min(now_ms, last_conflict_ms);
  last_conflict_ms = now_ms;
  run_id = random.u64() | 1;
}

bool Contention::reserves() const { return conflicts >= kConflictsBeforeReserving; }

std::optional<model::Reservation> Contention::for_read(uint64_t now_ms) const {
  auto reservation = for_commit(now_ms);
  if (reservation)
    reservation->hold_ms = static_cast<uint32_t>(
        std::clamp<uint64_t>(2 * last_run_ms, model::kReservationDefaultMs, model::kReservationMaxMs));
  return reservation;
}

std::optional<model::Reservation> Contention::for_commit(uint64_t now_ms) const {
  if (!reserves()) return std::nullopt;
  return model::Reservation{run_id, first_conflict_ms, now_ms - std::min(now_ms, first_conflict_ms)};
}

}  // namespace cantle::client
