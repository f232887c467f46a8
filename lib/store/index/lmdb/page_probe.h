// PageProbe: finds the pages that a lookup in LMDB would touch, without waiting for the disk.
//
// LMDB reads through a memory map, one page per fault. The probe walks the tree itself, asks the kernel whether each
// page is in memory, and can start reading pages ahead of time, many at once. It is only a hint: it stops at anything
// that looks damaged, and leaves reporting that to the lookup.
//
// A probe remembers the pages that it has seen, to save system calls. Use it for one transaction, on one thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "lib/store/index/lmdb/lmdb_pages.h"

namespace cantle::store {

class PageProbe {
 public:
  // `map`: the file's pages, whose size must not exceed the system's. `tree`: a database's row in LMDB's main database.
  PageProbe(std::string_view map, size_t page_bytes, std::string_view tree);

  // True if all pages down to the key's leaf are in memory.
  bool resident(std::string_view key) const;
  // Starts reading up to `leaves` leaves, from the key's own on. May wait for branch pages. True if any was missing.
  bool prefetch(std::string_view key, size_t leaves, bool reverse) const;

  // False if the kernel refuses to tell which pages are in memory. They all count as resident then.
  static bool available();
  // The start of the map, from a value in one of its leaves.
  static const char* map_of(const char* value, size_t page_bytes);
  static bool resident(const char* address, size_t page_bytes);
  // Starts reading the page. True if it was missing.
  static bool prefetch(const char* address, size_t page_bytes);

 private:
  struct Position {
    std::string_view branch;
    size_t index = 0;
  };
  bool known_resident(const char* address) const;
  // The lowest branch above the key. With `missing`, stops at a page that is not in memory and sets it.
  std::optional<Position> descend(std::string_view key, bool* missing) const;

  lmdb_file::MappedTree tree_;
  mutable std::array<const char*, 32> resident_{};  // by page number, modulo the size
  mutable const char* prefetched_ = nullptr;        // the last leaf
};

}  // namespace cantle::store
