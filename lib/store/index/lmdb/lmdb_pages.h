// The layout of LMDB's pages, for the code that reads them without LMDB.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string_view>

namespace cantle::store::lmdb_file {

struct PageHead {
  uint64_t number;
  uint16_t unused, kind;
  uint16_t lower, upper;  // bounds of the free space; in an overflow page, the page count
};
struct NodeHead {
  uint32_t size;   // in a branch, the low bits of the child's page number
  uint16_t flags;  // in a branch, the high bits
  uint16_t key_size;
};
struct Tree {
  uint32_t page_bytes;  // only in the free list's tree
  uint16_t flags, depth;
  uint64_t branches, leaves, overflows, rows, root;
};
struct MetaPage {
  PageHead head;
  uint32_t magic, version;
  uint64_t address, map_bytes;
  Tree free, main;
  uint64_t last_page, transaction;
};
static_assert(sizeof(MetaPage) == 152);

constexpr uint16_t kBranch = 1, kLeaf = 2, kOverflow = 4;  // PageHead::kind
constexpr uint16_t kBigValue = 1, kNamedTree = 2;          // NodeHead::flags
constexpr uint16_t kTreeFlags = 0x7f, kIntegerKeys = 8;
constexpr uint16_t kDepthMax = 32;
constexpr uint64_t kNoPage = UINT64_MAX;

template <class T>
T load(std::string_view bytes, size_t at = 0) {
  T value;
  std::memcpy(&value, bytes.data() + at, sizeof value);
  return value;
}

inline size_t node_count(std::string_view page) { return (load<PageHead>(page).lower - sizeof(PageHead)) / 2; }
inline size_t node_offset(std::string_view page, size_t i) { return load<uint16_t>(page, sizeof(PageHead) + 2 * i); }
inline size_t inline_size(const NodeHead& head) { return head.flags == kBigValue ? sizeof(uint64_t) : head.size; }

struct Node {
  Node(std::string_view page, size_t i)
      : head(load<NodeHead>(page, node_offset(page, i))),
        key(page.substr(node_offset(page, i) + sizeof head, head.key_size)),
        value(page.substr(node_offset(page, i) + sizeof head + head.key_size, inline_size(head))) {}
  uint64_t child() const { return uint64_t{head.flags} << 32 | head.size; }

  NodeHead head;
  std::string_view key, value;
};

// True if the page is of this kind and has at least one node, and the offsets of its nodes are inside it.
inline bool has_nodes(std::string_view page, uint16_t kind) {
  if (page.empty()) return false;
  const auto head = load<PageHead>(page);
  return head.kind == kind && head.lower >= sizeof head + 2 && head.lower <= page.size();
}

// Nothing unless the node's head and key are inside the page, which must be empty or pass has_nodes().
inline std::optional<Node> checked_node(std::string_view page, size_t index) {
  if (page.empty() || index >= node_count(page)) return std::nullopt;
  const size_t at = node_offset(page, index), key_at = at + sizeof(NodeHead);
  if (key_at > page.size() || key_at + load<NodeHead>(page, at).key_size > page.size()) return std::nullopt;
  return Node(page, index);
}

// The pages of one database. A page that cannot be found is an empty view.
class MappedTree {
 public:
  // `map`: the file's pages. `tree`: the database's row in LMDB's main database.
  MappedTree(std::string_view map, size_t page_bytes, std::string_view tree)
      : map_(map), page_bytes_(page_bytes), page_count_(map.size() / page_bytes) {
    if (tree.size() != sizeof(Tree)) return;
    const auto head = load<Tree>(tree);
    root_ = head.root;
    depth_ = std::min(head.depth, kDepthMax);
  }

  size_t page_bytes() const { return page_bytes_; }
  uint16_t depth() const { return depth_; }
  // Up to the end of the map.
  std::string_view from_page(uint64_t number) const {
    return number < page_count_ ? map_.substr(number * page_bytes_) : std::string_view();
  }
  std::string_view root() const { return from_page(root_).substr(0, page_bytes_); }
  std::string_view child(std::string_view branch, size_t index) const {
    const auto node = checked_node(branch, index);
    return from_page(node ? node->child() : kNoPage).substr(0, page_bytes_);
  }

 private:
  std::string_view map_;
  size_t page_bytes_, page_count_;
  uint64_t root_ = kNoPage;
  uint16_t depth_ = 0;
};

}  // namespace cantle::store::lmdb_file
