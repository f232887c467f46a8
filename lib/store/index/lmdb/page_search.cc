#include "lib/store/index/lmdb/page_search.h"

#include <algorithm>
#include <utility>

#include "lib/base/footprint.h"

namespace cantle::store {
namespace {

struct NodeSearch {
  std::string_view page;  // empty if it is damaged
  size_t low = 0, high = 0;
  size_t middle_at = 0;  // the offset of the next node to compare
};

// False if the search has ended.
inline bool prefetch_middle(NodeSearch& s) {
  constexpr size_t kTypicalKeyEnd = 32;
  if (s.low == s.high) return false;
  s.middle_at = lmdb_file::node_offset(s.page, (s.low + s.high) / 2);
  if (s.middle_at + sizeof(lmdb_file::NodeHead) > s.page.size()) {
    s = {};
    return false;
  }
  __builtin_prefetch(s.page.data() + s.middle_at);
  __builtin_prefetch(s.page.data() + std::min(s.middle_at + kTypicalKeyEnd, s.page.size()));
  return true;
}

// The outcome is unpredictable, so this avoids branching on it.
inline void halve(NodeSearch& s, std::string_view key, bool skip_equal) {
  const auto head = lmdb_file::load<lmdb_file::NodeHead>(s.page, s.middle_at);
  const int order = s.page.substr(s.middle_at + sizeof head, head.key_size).compare(key);
  const size_t middle = (s.low + s.high) / 2, after = order < int{skip_equal} ? SIZE_MAX : 0;
  s.low += (middle + 1 - s.low) & after;
  s.high -= (s.high - middle) & ~after;
}

// Leaves `low` at the first node after the key in a branch, and at or after it in a leaf.
std::vector<NodeSearch> search_nodes(std::span<const std::string_view> keys, std::span<const std::string_view> pages,
                                     uint16_t kind) {
  constexpr size_t kTypicalOffsetsEnd = 256;
  const bool branch = kind == lmdb_file::kBranch;
  for (const auto page : pages) base::Footprint::prefetch(page.data(), std::min(page.size(), kTypicalOffsetsEnd));
  std::vector<NodeSearch> searches(keys.size());
  bool more = false;
  for (size_t i = 0; i < keys.size(); i++) {
    if (!lmdb_file::has_nodes(pages[i], kind)) continue;
    searches[i] = {pages[i], branch ? 1U : 0U, lmdb_file::node_count(pages[i])};  // a branch's first node has no key
    more |= prefetch_middle(searches[i]);
  }
  while (std::exchange(more, false))
    for (size_t i = 0; i < keys.size(); i++) {
      auto& s = searches[i];
      if (s.low == s.high) continue;
      halve(s, keys[i], branch);
      more |= prefetch_middle(s);
    }
  return searches;
}

}  // namespace

std::vector<std::string_view> PageSearch::find_leaves(std::span<const std::string_view> keys) const {
  std::vector pages(keys.size(), tree_.root());
  for (uint16_t level = tree_.depth(); level > 1; level--) {
    const auto searches = search_nodes(keys, pages, lmdb_file::kBranch);
    for (size_t i = 0; i < keys.size(); i++) pages[i] = tree_.child(searches[i].page, searches[i].low - 1);
  }
  return pages;
}

std::optional<KeyValue> PageSearch::row(std::string_view leaf, size_t index) const {
  const auto node = lmdb_file::checked_node(leaf, index);
  if (!node || node->head.flags > lmdb_file::kBigValue || node->value.size() != lmdb_file::inline_size(node->head))
    return std::nullopt;
  if (node->head.flags != lmdb_file::kBigValue) return KeyValue{node->key, node->value};
  const auto pages = tree_.from_page(lmdb_file::load<uint64_t>(node->value));
  if (pages.size() < sizeof(lmdb_file::PageHead) + node->head.size) return std::nullopt;
  return KeyValue{node->key, pages.substr(sizeof(lmdb_file::PageHead), node->head.size)};
}

std::vector<PageSearch::Neighbours> PageSearch::find_rows(std::span<const std::string_view> keys,
                                                          std::span<const std::string_view> leaves) const {
  std::vector<Neighbours> found;
  found.reserve(keys.size());
  for (const auto& s : search_nodes(keys, leaves, lmdb_file::kLeaf))
    found.push_back({row(s.page, s.low - 1), row(s.page, s.low)});
  return found;
}

}  // namespace cantle::store
