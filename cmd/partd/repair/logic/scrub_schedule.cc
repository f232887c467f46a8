#include "cmd/partd/repair/logic/scrub_schedule.h"

#include <algorithm>

namespace cantle::proto::repair {

void ScrubSchedule::begin_pass(std::set<model::PartitionId> partitions) {
  remaining_ = std::move(partitions);
  if (const auto from = remaining_.lower_bound(position_.partition); from != remaining_.end())
    remaining_.erase(remaining_.begin(), from);
  if (in_pass() && *remaining_.begin() != position_.partition) position_ = {*remaining_.begin(), ""};
}

void ScrubSchedule::set_size(uint64_t bytes, uint64_t records) {
  constexpr uint64_t kPassSeconds = uint64_t{7} * 24 * 3600;
  // The minimum pause after a page makes smaller records cost this much.
  constexpr uint64_t kRecordBytesMin = 103;
  const auto cost = std::max(bytes, records * kRecordBytesMin);
  sized_rate_kib_ = static_cast<uint32_t>(cost / kPassSeconds >> 10);
}

void ScrubSchedule::note_load(base::Instant now, uint64_t operations) {
  constexpr uint64_t kBusyOperationsPerMs = 2;
  busy_ = operations - operations_ > kBusyOperationsPerMs * static_cast<uint64_t>(base::to_ms(now - load_at_));
  load_at_ = now;
  operations_ = operations;
}

// The scrubber never stops, because repairs depend on it.
base::Duration ScrubSchedule::paced(base::Duration pause, bool overloaded) const {
  constexpr uint32_t kSlowdown = 8;
  if (!in_pass() || (!busy_ && !overloaded)) return pause;
  return pause * (overloaded ? kSlowdown : std::clamp(rate_kib() / (sized_rate_kib_ + 1), 1U, kSlowdown));
}

base::Duration ScrubSchedule::checked(std::string resume, uint64_t bytes) {
  const base::Duration cost = std::chrono::microseconds(bytes * 1'000'000 / (uint64_t{rate_kib()} << 10));
  failures_ = 0;
  position_.key = std::move(resume);
  if (position_.key.empty()) {
    remaining_.erase(position_.partition);
    position_.partition = in_pass() ? *remaining_.begin() : model::PartitionId{};
  }
  if (!in_pass()) passes_++;
  return std::max(cost, in_pass() ? kPagePause * 1024 / rate_kib() : interval());
}

base::Duration ScrubSchedule::failed(const base::Error& error) {
  constexpr int kRetriesMax = 3;
  if (error.code == base::Code::unavailable && ++failures_ <= kRetriesMax) return std::chrono::seconds(1);
  return checked("", 0);
}

}  // namespace cantle::proto::repair
