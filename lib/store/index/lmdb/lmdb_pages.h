// The layout of LMDB's pages, for the code that reads them without LMDB (lmdb_audit.h, page_probe.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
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

}  // namespace cantle::store::lmdb_file
