// PageMarks: decides which listed pages of one tree are unreachable.
//
// Marks accumulate over the walks of successive heads, which can only keep a page for too long. A later walk can
// therefore skip the unchanged parents of leaves, and finishes even if the tree is large and busy.
//
// Invariant: after a complete walk of a head, unmarked() has no page that this head reaches.
#pragma once

#include <cstdint>
#include <map>
#include <set>

namespace cantle::respgate {

class PageMarks {
 public:
  using Records = std::multimap<uint64_t, uint16_t>;  // page ID and part

  void list(uint64_t page, uint16_t part) { unmarked_.emplace(page, part); }
  // A walk has reached a page. Returns whether it must read the page and mark its children.
  bool mark(uint64_t page, uint64_t tag, uint8_t level);
  // All children of this version of a page are marked.
  void expanded(uint64_t tag, uint8_t level);
  const Records& unmarked() const { return unmarked_; }

 private:
  Records unmarked_;
  std::set<uint64_t> finished_;  // tags
};

}  // namespace cantle::respgate
