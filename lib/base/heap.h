// Returns unused heap memory to the system. tcmalloc otherwise keeps a process at its peak size. These functions do
// nothing in a program that uses another allocator.
#pragma once

#include <chrono>

extern "C" {
[[gnu::weak]] void MallocExtension_MarkThreadIdle();     // NOLINT(readability-identifier-naming)
[[gnu::weak]] void MallocExtension_ReleaseFreeMemory();  // NOLINT(readability-identifier-naming)
}

namespace cantle::base {

constexpr std::chrono::seconds kHeapIdleTime{10};

inline bool can_release_heap() { return MallocExtension_ReleaseFreeMemory != nullptr; }

// Empties the calling thread's cache. Its next allocation creates a new one.
inline void release_thread_cache() {
  if (can_release_heap()) MallocExtension_MarkThreadIdle();
}

inline void release_heap() {
  release_thread_cache();
  if (can_release_heap()) MallocExtension_ReleaseFreeMemory();
}

}  // namespace cantle::base
