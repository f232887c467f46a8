// PageSource: where a tree reads its stored pages. It caches, batches and verifies; a subclass does the I/O.
//
// The virtual functions may suspend the caller or throw. After a throw, a tree can only be destroyed.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "lib/redis/page_records.h"

namespace cantle::respgate {

class PageCache;

class PageSource {
 public:
  explicit PageSource(PageCache& cache) : page_cache_(cache) {}
  virtual ~PageSource() = default;

  PagePtr load_page(TreeId tree, const PageRef& ref);
  std::vector<PagePtr> load_pages(TreeId tree, std::span<const PageRef> refs);
  PageCache& page_cache() const { return page_cache_; }

  // Reads at most 1,000 records, which should total at most 2 MiB. Returns one result per key.
  virtual std::vector<PageRecord> read_pages(const std::vector<std::string>& keys) = 0;
  // A page is missing, malformed or of another version: either the head has changed, or the tree is damaged.
  // It must throw.
  virtual void bad_page(TreeId tree) = 0;
  // Called for each stored page that is used. `copied` bytes stay in memory until the tree is saved or destroyed.
  virtual void page_used(size_t copied) = 0;

 private:
  PageCache& page_cache_;
};

}  // namespace cantle::respgate
