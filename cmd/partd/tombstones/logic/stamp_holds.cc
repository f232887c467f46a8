#include "cmd/partd/tombstones/logic/stamp_holds.h"

#include <algorithm>

namespace cantle::proto::tombstones {

// Four times the default reserve, so that collection starts before the server becomes read-only.
bool is_space_short(uint64_t free_bytes, uint64_t total_bytes) {
  return free_bytes < std::min(uint64_t{1} << 30, total_bytes / 5);
}

void StampHolds::add(const model::PartitionId& partition, model::Lsn lsn, base::Instant now, base::Duration time) {
  auto& holds = partitions_[partition];
  if (holds.empty() || holds.back().until < now + time) holds.push_back({lsn, now + time + time / 8});
  holds.back().lsn = std::min(holds.back().lsn, lsn);  // a forced recovery can lower the LSN
}

void StampHolds::expire(base::Instant now) {
  for (auto& [partition, holds] : partitions_)
    std::erase_if(holds, [&](const Hold& hold) { return hold.until <= now; });
  std::erase_if(partitions_, [](const auto& entry) { return entry.second.empty(); });
}

std::optional<model::Lsn> StampHolds::oldest(const model::PartitionId& partition) const {
  const auto found = partitions_.find(partition);
  if (found == partitions_.end()) return std::nullopt;
  return std::ranges::min(found->second, {}, &Hold::lsn).lsn;
}

}  // namespace cantle::proto::tombstones
