// Footprint: the memory that an operation is likely to touch, kept so that it can be prefetched all at once.
//
// The state of hundreds of partitions does not fit in the CPU cache, and following its pointers waits for one cache
// miss after another. Prefetches overlap. A footprint is only a hint: it may be incomplete or name freed memory.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace cantle::base {

class Footprint {
 public:
  void clear() { size_ = 0; }

  void add_bytes(const void* start, size_t bytes) {
    if (start == nullptr || bytes == 0 || size_ == ranges_.size()) return;
    const auto address = reinterpret_cast<uintptr_t>(start);
    const auto more_lines = std::min((address % kLine + bytes - 1) / kLine, kLine - 1);
    ranges_[size_++] = address / kLine * kLine + more_lines;
  }
  template <class T>
  void add(const T* objects, size_t count = 1) {
    add_bytes(objects, sizeof(T) * count);
  }
  // Two members of one object, and all between them.
  template <class First, class Last>
  void add_members(const First& first, const Last& last) {
    add_bytes(&first, reinterpret_cast<uintptr_t>(&last + 1) - reinterpret_cast<uintptr_t>(&first));
  }
  // The last item of a sequence, and the place of the next one.
  template <class Sequence>
  void add_tail(const Sequence& items) {
    if (items.empty())
      add(std::to_address(items.end()));
    else
      add(&items.back(), 2);
  }
  // The entry of a hash map whose values are pointers, and the object that it points to.
  template <class Map, class Key>
  void add_entry(const Map& map, const Key& key) {
    const auto it = map.find(key);
    if (it == map.end()) return;
    add(&*it);
    add(std::to_address(it->second));
  }

  void prefetch() const {
    for (size_t i = 0; i < size_; i++)
      for (size_t line = 0; line <= ranges_[i] % kLine; line++) prefetch_line(ranges_[i] + line * kLine);
  }
  // For memory that needs no list.
  static void prefetch(const void* start, size_t bytes) {
    const auto address = reinterpret_cast<uintptr_t>(start);
    for (auto line = address / kLine * kLine; line < address + bytes; line += kLine) prefetch_line(line);
  }

 private:
  static constexpr uintptr_t kLine = 64;
  static void prefetch_line(uintptr_t address) {
    __builtin_prefetch(reinterpret_cast<const void*>(address));
    asm volatile("");  // g++ removes calls to a function that only prefetches
  }

  size_t size_ = 0;
  std::array<uintptr_t, 31> ranges_{};  // the address of a cache line, plus the number of lines that follow it
};

}  // namespace cantle::base
