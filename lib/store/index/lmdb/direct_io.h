// DirectIo: reads pages of the index past the page cache.
//
// Putting a page into the cache and mapping it costs about as much CPU as reading it, and evicts another page. That
// is wasted unless the page is needed again, so a page is admitted to the cache only at its second miss.
//
// Threads: any.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/fd.h"
#include "lib/store/index/lmdb/read_ring.h"

namespace cantle::store {

constexpr size_t kDirectPagesMax = 32;  // per fetch()

class DirectIo {
 public:
  // Misses are forgotten whenever they add up to `cache_bytes`.
  DirectIo(const std::string& path, size_t page_bytes, uint64_t cache_bytes);

  // `values` lie in the file's memory map, which starts at `map`. Those that are not in memory are either prefetched,
  // or read in parallel and replaced with copies. True if there were any. The copies are in `ring`, which the caller
  // should release once it no longer needs them, or in `buffer` if the thread's ring is not available.
  bool fetch(const char* map, std::span<std::string_view> values, std::string& buffer, std::shared_ptr<ReadRing>& ring);

 private:
  bool seems_resident(const char* address);
  // Records a miss. True if the page should go through the page cache, as all do if direct I/O is not available.
  bool admit(uint64_t page);
  // Uses Linux AIO. Returns the pages one after another, or null if any read failed.
  const char* read(std::span<const uint64_t> pages, std::string& storage) const;

  base::Fd fd_;
  size_t page_bytes_;
  uint64_t misses_max_;
  std::atomic<int> miss_score_{0};  // rises while few of the checked pages are in memory
  std::atomic<uint32_t> pages_seen_{0};
  std::mutex mutex_;
  std::vector<bool> missed_;  // by page number, modulo its size
  uint64_t misses_ = 0;
};

}  // namespace cantle::store
