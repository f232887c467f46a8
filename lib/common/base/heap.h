// Returns unused heap memory to the system. tcmalloc otherwise keeps a process at its peak size. These functions do
// nothing in a program that uses another allocator.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <span>

// NOLINTBEGIN(readability-identifier-naming)
extern "C" {
[[gnu::weak]] void MallocExtension_MarkThreadIdle();
[[gnu::weak]] void MallocExtension_ReleaseFreeMemory();
[[gnu::weak]] size_t MallocExtension_GetEstimatedAllocatedSize(size_t size);
[[gnu::weak]] int MallocExtension_GetNumericProperty(const char* name, size_t* value);
}
// NOLINTEND(readability-identifier-naming)

namespace cantle::base {

constexpr std::chrono::seconds kHeapIdleTime{10};

inline bool can_release_heap() { return MallocExtension_ReleaseFreeMemory != nullptr; }

inline size_t heap_property(const char* name) {
  size_t value = 0;
  if (can_release_heap()) MallocExtension_GetNumericProperty(name, &value);
  return value;
}

// Empties the calling thread's cache. Its next allocation creates a new one.
inline void release_thread_cache() {
  if (can_release_heap()) MallocExtension_MarkThreadIdle();
}

// Over time, the cache that all threads share collects up to 1 MiB or 2,048 free objects of each size, which keep their
// pages in use. tcmalloc has no call to empty it. So this allocates the objects and frees them without a thread cache,
// which bypasses the shared cache too.
inline void release_transfer_cache() {
  constexpr size_t kToleratedBytes = size_t{2} << 20, kBytesPerSize = size_t{2} << 20, kSizeMax = size_t{256} << 10;
  if (heap_property("tcmalloc.transfer_cache_free_bytes") <= kToleratedBytes) return;
  std::array<void*, 2600> slots{};  // the first allocations do not come from that cache
  for (size_t size = 8; size <= kSizeMax; size = MallocExtension_GetEstimatedAllocatedSize(size + 1)) {
    const auto objects = std::span(slots).first(std::min(slots.size(), kBytesPerSize / size));
    for (auto& object : objects) object = std::malloc(size);
    release_thread_cache();
    for (auto* object : objects) std::free(object);
  }
}

inline void release_heap() {
  release_thread_cache();
  release_transfer_cache();
  if (can_release_heap()) MallocExtension_ReleaseFreeMemory();
}

}  // namespace cantle::base
