// Contention: decides when a read-then-write transaction reserves what it reads. Times are Unix milliseconds.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/common/base/random.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::client {

constexpr uint64_t kConflictsBeforeReserving = 2;

struct Contention {
  // The current run has failed, and the next one starts.
  void conflict(uint64_t now_ms, base::Random& random);
  bool reserves() const;
  std::optional<model::Reservation> for_read(uint64_t now_ms) const;
  std::optional<model::Reservation> for_commit(uint64_t now_ms) const;

  uint64_t conflicts = 0;
  uint64_t first_conflict_ms = 0, last_conflict_ms = 0;
  uint64_t last_run_ms = 0;  // its duration
  uint64_t run_id = 0;
  friend bool operator==(const Contention&, const Contention&) = default;
};

// Call it for each attempt: an outdated age would cost the transaction its place in the queue.
inline void update_age(std::optional<model::Reservation>& reservation, uint64_t now_ms) {
  if (reservation && now_ms > reservation->started_ms) reservation->age_ms = now_ms - reservation->started_ms;
}

}  // namespace cantle::client
