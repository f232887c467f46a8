// PageWalk: finds the pages that a head can reach. It needs only the inner pages, and does no I/O:
//
//   for (auto keys = walk.next_keys(); !keys.empty(); keys = walk.next_keys())
//     if (!walk.supply(read(keys))) ...  // read the head again and start a new walk; unchanged pages are cached
//
// A page ID that has become unreachable is never used again, and the number of a page's records never changes.
#pragma once

#include <set>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/tree/page_records.h"

namespace cantle::respgate {

class PageCache;

// The part of a head that refers to pages.
struct TreeTop {
  TreeId tree = 0;
  std::vector<PageRef> children{};
};

class PageWalk {
 public:
  PageWalk(TreeTop top, PageCache& cache) : tree_(top.tree), pages_(std::move(top.children)), cache_(cache) {}

  // The records to read next: at most 1,000 and 2 MiB. None once the walk is complete.
  std::vector<std::string> next_keys();
  // Takes one result per key. False if the head has changed or the tree is damaged.
  [[nodiscard]] bool supply(std::span<const PageRecord> records);
  const std::vector<PageRef>& pages() const { return pages_; }

 private:
  void expand(const Page& page);

  TreeId tree_;
  std::vector<PageRef> pages_;
  PageCache& cache_;
  size_t examined_ = 0;     // of pages_
  std::set<PageId> inner_;  // a damaged tree may refer to a page many times
  PageReads reads_;
};

}  // namespace cantle::respgate
