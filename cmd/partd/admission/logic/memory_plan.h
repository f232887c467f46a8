// Divides a server's memory budget, and tells when the server is close to it. See "Memory" in partd(8).
//
// No share exceeds the size that it has without a budget. The shares may add up to more than the budget, because they
// are rarely all full; memory_pressure() covers the rest.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cantle::proto::admission {

constexpr uint32_t kMemoryMibMin = 128;
// Reads are admitted before their size is known, so from this size they are checked again.
constexpr uint64_t kLargeReplyBytes = uint64_t{16} << 10;
constexpr uint64_t kRequestBytes = 1024;  // charged for any request in progress

// In bytes. Each is an upper limit for a setting that has its own default.
struct MemoryPlan {
  uint64_t budget = 0;  // 0: none
  uint64_t memtable = UINT64_MAX, record_cache = UINT64_MAX, index_step = UINT64_MAX;
  uint64_t journal_queue = UINT64_MAX, uncommitted = UINT64_MAX, kept_blocks = UINT64_MAX;
  uint64_t request_queues = UINT64_MAX, partial_frames = UINT64_MAX, uploads = UINT64_MAX;
  uint64_t locks = UINT64_MAX, large_locks = UINT64_MAX;  // of ordinary and of large transactions
  uint64_t requests = UINT64_MAX, values = UINT64_MAX, replies = UINT64_MAX, connections = UINT64_MAX;
  uint64_t watches = UINT64_MAX, watch_cache = UINT64_MAX;
  uint64_t reservations = UINT64_MAX, partial_blocks = UINT64_MAX, delayed_blocks = UINT64_MAX;
  uint64_t snapshots = UINT64_MAX;
};

constexpr MemoryPlan plan_memory(uint32_t budget_mib) {
  if (budget_mib == 0) return {};
  constexpr uint64_t kTwoFrames = uint64_t{16} << 20;  // the largest request and block must still fit
  const uint64_t budget = uint64_t{budget_mib} << 20;
  return {.budget = budget,
          .memtable = budget / 8,
          .record_cache = budget / 16,
          .index_step = budget / 128,
          .journal_queue = std::max(budget / 32, kTwoFrames),
          .uncommitted = budget / 32,
          .kept_blocks = budget / 16,
          .request_queues = budget / 16,
          .partial_frames = std::max(budget / 16, kTwoFrames),
          .uploads = budget / 4,
          .locks = budget / 16,
          .large_locks = budget / 4,
          .requests = budget / 4,
          .values = budget / 4,
          .replies = budget / 4,
          .connections = budget / 4,
          .watches = budget / 8,
          .watch_cache = budget / 32,
          .reservations = budget / 16,
          .partial_blocks = std::max(budget / 16, kTwoFrames),
          .delayed_blocks = budget / 16,
          .snapshots = budget / 4};
}

// What a client's request takes until it is answered: its bytes as parameters, decoded and in a block, and the state
// of each operation. Every request fits in the share by itself.
constexpr uint64_t request_memory(uint64_t bytes, uint64_t operations, uint64_t share) {
  return std::min(kRequestBytes + 3 * bytes + 384 * operations, share);
}

enum class MemoryPressure : uint8_t { none, throttle, refuse };

// `used` excludes the page cache, which the kernel can reclaim but the index cannot do without.
constexpr MemoryPressure memory_pressure(uint64_t used, uint64_t budget) {
  if (budget == 0 || used < budget / 8 * 5) return MemoryPressure::none;
  return used < budget / 4 * 3 ? MemoryPressure::throttle : MemoryPressure::refuse;
}

// While a server refuses requests, a lone transaction is the cause if its pieces or its locks take this many bytes.
// A quarter of the excess is enough, because they share it, and neither count includes the allocator's overhead.
constexpr uint64_t shortage_cause_bytes(uint64_t used, uint64_t budget) {
  return std::min(budget / 32, (used - budget / 4 * 3) / 4);
}

}  // namespace cantle::proto::admission
