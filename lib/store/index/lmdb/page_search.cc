#include "lib/store/index/lmdb/page_search.h"

#include <algorithm>
#include <utility>

#include "lib/base/footprint.h"
#include "lib/store/index/lmdb/lmdb_pages.h"

namespace cantle::store {
namespace {

struct NodeSearch {
  std::string_view page;  // empty if it is damaged
  size_t low = 0, high = 0;
  size_t middle_at = 0;  // the offset of the next node to compare
};

// Nothing unless the node's head and key are inside the page.
std::optional<lmdb_file::Node> checked_node(std::string_view page, size_t index) {
  if (page.empty() || index >= lmdb_file::node_count(page)) return std::nullopt;
  const size_t at = lmdb_file::node_offset(page, index), key_at = at + sizeof(lmdb_file::NodeHead);
  if (key_at > page.size() || key_at + lmdb_file::load<lmdb_file::NodeHead>(page, at).key_size > page.size())
    return std::nullopt;
  return lmdb_file::Node(page, index);
}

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
    if (pages[i].empty()) continue;
    const auto head = lmdb_file::load<lmdb_file::PageHead>(pages[i]);
    if (head.kind != kind || head.lower < sizeof head + 2 || head.lower > pages[i].size()) continue;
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

PageSearch::PageSearch(std::string_view map, size_t page_bytes, std::string_view tree)
    : map_(map), page_bytes_(page_bytes) {
  if (tree.size() != sizeof(lmdb_file::Tree)) return;
  const auto head = lmdb_file::load<lmdb_file::Tree>(tree);
  root_ = head.root;
  depth_ = std::min(head.depth, lmdb_file::kDepthMax);
}

// Up to the end of the map.
std::string_view PageSearch::from_page(uint64_t number) const {
  return number < map_.size() / page_bytes_ ? map_.substr(number * page_bytes_) : std::string_view();
}

std::vector<std::string_view> PageSearch::find_leaves(std::span<const std::string_view> keys) const {
  std::vector pages(keys.size(), from_page(root_).substr(0, page_bytes_));
  for (uint16_t level = depth_; level > 1; level--) {
    const auto searches = search_nodes(keys, pages, lmdb_file::kBranch);
    for (size_t i = 0; i < keys.size(); i++) {
      const auto node = checked_node(searches[i].page, searches[i].low - 1);
      pages[i] = from_page(node ? node->child() : lmdb_file::kNoPage).substr(0, page_bytes_);
    }
  }
  return pages;
}

std::optional<KeyValue> PageSearch::row(std::string_view leaf, size_t index) const {
  const auto node = checked_node(leaf, index);
  if (!node || node->head.flags > lmdb_file::kBigValue || node->value.size() != lmdb_file::inline_size(node->head))
    return std::nullopt;
  if (node->head.flags != lmdb_file::kBigValue) return KeyValue{node->key, node->value};
  const auto pages = from_page(lmdb_file::load<uint64_t>(node->value));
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
