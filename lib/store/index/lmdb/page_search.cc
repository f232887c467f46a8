#include "lib/store/index/lmdb/page_search.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/compare.h"
#include "lib/common/base/footprint.h"

namespace cantle::store {
namespace {

struct NodeSearch {
  std::string_view key;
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
    s = {s.key, {}};
    return false;
  }
  __builtin_prefetch(s.page.data() + s.middle_at);
  __builtin_prefetch(s.page.data() + std::min(s.middle_at + kTypicalKeyEnd, s.page.size()));
  return true;
}

inline bool sorts_before(std::string_view a, std::string_view b, bool or_equal) {
  for (size_t end = 8; end <= std::min(a.size(), b.size()); end += 8) {
    const auto x = base::load_be<uint64_t>(a.data() + end - 8), y = base::load_be<uint64_t>(b.data() + end - 8);
    if (x != y) return x < y;
  }
  return a.compare(b) < int{or_equal};
}

// The outcome is unpredictable, so this avoids branching on it.
inline void halve(NodeSearch& s, bool skip_equal) {
  const auto head = lmdb_file::load<lmdb_file::NodeHead>(s.page, s.middle_at);
  const size_t key_at = s.middle_at + sizeof head;
  const std::string_view node(s.page.data() + key_at, std::min<size_t>(head.key_size, s.page.size() - key_at));
  const size_t middle = (s.low + s.high) / 2, after = 0 - size_t{sorts_before(node, s.key, skip_equal)};
  s.low += (middle + 1 - s.low) & after;
  s.high -= (s.high - middle) & ~after;
}

// Leaves `low` at the first node after the key in a branch, and at or after it in a leaf.
void search_nodes(std::span<NodeSearch> searches, uint16_t kind) {
  constexpr size_t kTypicalOffsetsEnd = 128;
  const bool branch = kind == lmdb_file::kBranch;
  for (const auto& s : searches) base::Footprint::prefetch(s.page.data(), std::min(s.page.size(), kTypicalOffsetsEnd));
  bool more = false;
  for (auto& s : searches) {
    if (lmdb_file::has_nodes(s.page, kind))
      s = {s.key, s.page, branch ? 1U : 0U, lmdb_file::node_count(s.page)};  // a branch's first node has no key
    else
      s = {s.key, {}};
    more |= prefetch_middle(s);
  }
  while (std::exchange(more, false))
    for (auto& s : searches) {
      if (s.low == s.high) continue;
      halve(s, branch);
      more |= prefetch_middle(s);
    }
}

// Leaves each `page` at the key's leaf, which is not read.
std::vector<NodeSearch> descend(const lmdb_file::MappedTree& tree, std::span<const std::string_view> keys,
                                std::vector<NodeSearch>* parents = nullptr) {
  std::vector<NodeSearch> searches;
  searches.reserve(keys.size());
  for (const auto key : keys) searches.push_back({key, tree.root()});
  for (uint16_t level = tree.depth(); level > 1; level--) {
    search_nodes(searches, lmdb_file::kBranch);
    if (level == 2 && parents != nullptr) *parents = searches;
    for (auto& s : searches) s.page = tree.child(s.page, s.low - 1);
  }
  return searches;
}

}  // namespace

std::vector<std::string_view> PageSearch::find_leaves(std::span<const std::string_view> keys) const {
  std::vector<std::string_view> leaves(keys.size());
  std::ranges::transform(descend(tree_, keys), leaves.begin(), &NodeSearch::page);
  return leaves;
}

std::vector<std::optional<KeyValue>> PageSearch::seek(std::span<const std::string_view> keys) const {
  std::vector<NodeSearch> parents;
  auto searches = descend(tree_, keys, &parents);
  search_nodes(searches, lmdb_file::kLeaf);
  std::vector<std::optional<KeyValue>> rows(keys.size());
  for (size_t i = 0; i < keys.size(); i++) {
    const auto& s = searches[i];
    if (s.page.empty() || s.low < lmdb_file::node_count(s.page) || parents.empty())
      rows[i] = row(s.page, s.low);
    else if (const auto next = tree_.child(parents[i].page, parents[i].low);
             lmdb_file::has_nodes(next, lmdb_file::kLeaf))
      rows[i] = row(next, 0);
  }
  return rows;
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
  std::vector<NodeSearch> searches(keys.size());
  for (size_t i = 0; i < keys.size(); i++) searches[i] = {keys[i], leaves[i]};
  search_nodes(searches, lmdb_file::kLeaf);
  std::vector<Neighbours> found;
  found.reserve(keys.size());
  for (const auto& s : searches) found.push_back({row(s.page, s.low - 1), row(s.page, s.low)});
  return found;
}

}  // namespace cantle::store
