#include "cmd/partd/requests/read_budget.h"

#include <utility>

namespace cantle::partd {

namespace {

constexpr base::Duration kLoopReads = std::chrono::milliseconds(2);  // of a turn; then reads go to the read threads
constexpr uint32_t kReadsBetweenLooks = 32;

}  // namespace

bool ReadBudget::turn_is_old() {
  if (const auto turn = loop_.turns(); turn != read_turn_) {
    read_turn_ = turn;
    turn_reads_ = 0;
    turn_old_ = false;
    turn_began_ = loop_.now();
  }
  if (++turn_reads_ % kReadsBetweenLooks == 0 && !turn_old_) {
    const auto at = loop_.refresh_now();
    turn_old_ = at - turn_began_ > kLoopReads;  // so few reads in so long a time
    turn_began_ = at;
    if (turn_old_) {
      const auto before = std::exchange(disk_waits_, host_.disk_waits());
      turn_waits_ = disk_waits_ != before;
    }
  }
  return turn_old_;
}

// A turn may be long because others have the processor: a thread for each read would make it longer.
bool ReadBudget::get_on_loop() {
  if (!turn_is_old() || !turn_waits_) return true;
  async_reads_++;
  return false;
}

bool ReadBudget::scan_on_loop() {
  if (!turn_is_old()) return true;
  async_reads_++;
  return false;
}

}  // namespace cantle::partd
