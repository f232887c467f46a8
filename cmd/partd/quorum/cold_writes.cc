#include "cmd/partd/quorum/cold_writes.h"

#include <algorithm>

#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"

namespace cantle::partd::quorum {

bool ColdWrites::must_wait(const model::PartitionId& partition, std::span<const std::string_view> reads) const {
  return (count_ != 0 && queues_.contains(partition)) ||
         std::ranges::any_of(reads, [&](std::string_view key) { return engine_.readers().needs_disk(partition, key); });
}

base::Status ColdWrites::add(const model::PartitionId& partition, std::span<const std::string_view> reads, size_t bytes,
                             std::function<void()> go) {
  constexpr uint32_t kColdRetryMs = 20;
  if (count_ >= kColdWritesMax || bytes_ + bytes > kColdWriteBytesMax) {
    base::Error full(base::Code::overloaded, "too many writes are waiting for the disk (limit " +
                                                 std::to_string(kColdWritesMax) + "); retry later");
    full.retry_after_ms = kColdRetryMs;
    return base::fail(std::move(full));
  }
  count_++;
  bytes_ += bytes;
  auto& write = queues_[partition].emplace_back(Write{false, bytes, std::move(go)});
  engine_.loader().load(partition, reads, lifetime_.guard([this, partition, &write] {
    write.loaded = true;
    release(partition);
  }));
  return base::ok();
}

void ColdWrites::release(const model::PartitionId& partition) {
  for (auto it = queues_.find(partition); it != queues_.end() && it->second.front().loaded;
       it = queues_.find(partition)) {
    const auto write = std::move(it->second.front());
    it->second.pop_front();
    if (it->second.empty()) queues_.erase(it);
    count_--;
    bytes_ -= write.bytes;
    write.go();
  }
}

}  // namespace cantle::partd::quorum
