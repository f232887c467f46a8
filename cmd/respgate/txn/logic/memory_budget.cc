#include "cmd/respgate/txn/logic/memory_budget.h"

namespace cantle::respgate {

namespace {

constexpr size_t kCountedShareMin = size_t{16} << 10;
// Larger shares can fill only half of the budget, so that they do not delay ordinary commands.
constexpr size_t kOrdinaryShareMax = size_t{1} << 20;

}  // namespace

MemoryBudget::Share::~Share() {
  budget_.used_ -= bytes_;
  if (place_) budget_.queue_.erase(*place_);
}

bool MemoryBudget::Share::resize(size_t bytes) {
  if (bytes < kCountedShareMin) bytes = 0;
  const bool fits = bytes <= bytes_ || may_grow(bytes);
  budget_.used_ -= bytes_;
  bytes_ = fits ? bytes : 0;
  budget_.used_ += bytes_;
  return fits;
}

bool MemoryBudget::Share::may_grow(size_t bytes) {
  auto& queue = budget_.queue_;
  if (!queue.empty() && queue.front() == this) return true;
  const size_t others = budget_.used_ - bytes_ - (queue.empty() ? 0 : queue.front()->bytes_);
  if (others + bytes <= budget_.limit_ / (bytes > kOrdinaryShareMax ? 2 : 1)) return true;
  if (!place_) place_ = queue.insert(queue.end(), this);
  return queue.front() == this;
}

}  // namespace cantle::respgate
