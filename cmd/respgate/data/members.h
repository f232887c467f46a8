// Set, and its common base with Hash and SortedSet: unique members, ordered by a 32-bit hash that is also the scan
// cursor. For a uniform random pick, use at() with a random rank.
#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/data/collection.h"

namespace cantle::respgate {

// Inserting members in this order touches the fewest pages.
uint32_t member_hash(std::string_view member);

// Members to prefetch at a time. The pages of more could leave the cache before they are used.
constexpr size_t kPrefetchBatch = 2048;
// The batch that starts at `index`, or nothing if none does.
template <class Range>
auto batch_at(const Range& all, size_t index) {
  return std::span(all).subspan(index, index % kPrefetchBatch == 0 ? std::min(kPrefetchBatch, all.size() - index) : 0);
}

class Members : public Collection {
 public:
  using PairVisitor = Visitor<std::string_view, std::string_view>;

  uint64_t size() const { return trees_[0].size(); }
  bool empty() const { return size() == 0; }
  bool contains(std::string_view member) const;
  // Loads the pages of every `stride`th member in batches, starting with the first.
  void prefetch(std::span<const std::string> members, size_t stride = 1) const;
  void prefetch_ranks(std::vector<uint64_t> ranks) const { trees_.back().prefetch_ranks(std::move(ranks)); }

  // These serve value.h. They pass each member with its stored value.
  bool open_flat(std::span<const PageItem> items, PageSource& source);
  bool visit_members(uint64_t begin, uint64_t end, Direction direction, PairVisitor fn) const;

 protected:
  explicit Members(size_t tree_count) : Collection(tree_count) {}
  static std::string member_key(std::string_view member);
  std::string_view member_of(std::string_view key) const;
  // Visits about `count` members, or all of a small collection. Returns the next cursor; 0 starts and ends a scan.
  // Members with equal hashes are visited together, even after the visitor has returned false.
  uint64_t scan_members(uint64_t cursor, uint64_t count, PairVisitor fn) const;
};

class Set : public Members {
 public:
  Set() : Members(1) {}

  bool insert(std::string_view member) { return trees_[0].put(member_key(member), {}); }  // true if it is new
  bool erase(std::string_view member) { return trees_[0].erase(member_key(member)); }
  void erase_range(uint64_t begin, uint64_t end) { trees_[0].erase_range(begin, end); }
  std::string at(uint64_t rank) const { return std::string(member_of(trees_[0].at(rank).key)); }
  bool visit(uint64_t begin, uint64_t end, Direction direction, Visitor<std::string_view> fn) const;
  bool for_each(Visitor<std::string_view> fn) const { return visit(0, size(), Direction::forward, fn); }
  uint64_t scan(uint64_t cursor, uint64_t count, Visitor<std::string_view> fn) const;
};

}  // namespace cantle::respgate
