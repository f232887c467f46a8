// PageCache: recently used pages, by tree, page ID and tag. A version of a page never changes, so no entry can be
// wrong, even if the transaction that wrote it aborts.
//
// Superseded versions serve readers of an older head. They get at most a sixteenth of the capacity, so that a busy
// queue does not evict the pages of other keys.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <list>

#include "lib/redis/damage_list.h"
#include "lib/redis/page.h"

namespace cantle::respgate {

class PageCache {
 public:
  explicit PageCache(size_t capacity_bytes = size_t{64} << 20) : capacity_(capacity_bytes) {}
  PageCache(const PageCache&) = delete;
  PageCache& operator=(const PageCache&) = delete;

  PagePtr find(TreeId tree, const PageRef& ref);
  // Supersedes any other version of the page. Ignores a page above a quarter of the capacity.
  void insert(TreeId tree, const PageRef& ref, PagePtr page);
  // Marks the page as superseded, because it is being freed.
  void retire(PageId id);
  // Leaves this much of the capacity, but at most three quarters, unused until the next call.
  void lend(size_t lent);
  size_t bytes() const { return current_.bytes + retired_.bytes; }
  size_t capacity() const { return capacity_; }
  void clear();

  DamageList damaged;  // keys that lack a stored page, whatever is cached

 private:
  struct Cached {
    TreeId tree = 0;
    PageId id = 0;
    uint64_t tag = 0;
    PagePtr page{};
  };
  struct Queue {
    uint64_t Cached::*key;
    std::list<Cached> entries{};  // least recently used first
    absl::flat_hash_map<uint64_t, std::list<Cached>::iterator> index{};
    size_t bytes = 0;

    PagePtr find(const Cached& wanted);
    void add(Cached entry, size_t limit);
    std::optional<Cached> take(uint64_t indexed);
  };

  size_t current_limit() const;

  size_t capacity_, lent_ = 0;
  Queue current_{&Cached::id}, retired_{&Cached::tag};
};

}  // namespace cantle::respgate
