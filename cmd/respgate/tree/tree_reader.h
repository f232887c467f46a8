// Tree::Reader: navigation through pages in memory and in storage. Only Tree's implementation uses it.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "cmd/respgate/tree/tree.h"

namespace cantle::respgate {

// The target of a descent: a key, or else a rank.
struct TreePlace {
  std::optional<std::string_view> key{};
  uint64_t rank = 0;

  // Returns the index in `page`, and makes the rank relative to that child.
  size_t step(const Page& page);
};

// Refers to a node in memory, or keeps a stored page alive.
struct PageHandle {
  const TreeNode* node = nullptr;
  PagePtr stored{};

  const Page& page() const { return node != nullptr ? node->page : *stored; }
  const TreeNode* changed_child(size_t index) const { return node != nullptr ? node->children[index].get() : nullptr; }
};

class Tree::Reader {
 public:
  struct Position {
    PageHandle leaf{};
    size_t index = 0;

    PageItem item() const { return leaf.page().item(index); }
    bool has(std::string_view key) const { return index < leaf.page().size() && item().key == key; }
  };

  explicit Reader(const Tree& tree) : tree_(tree) {}

  PageHandle child(const PageHandle& parent, size_t index) const;
  // Adds the number of elements before the position to `before`, unless that is null.
  Position find(TreePlace place, uint64_t* before = nullptr) const;
  // Visits the children [begin, end) with their indexes, loading them in batches.
  bool visit_children(const PageHandle& parent, size_t begin, size_t end, Direction direction,
                      Visitor<size_t, const PageHandle&> fn) const;
  bool visit(const PageHandle& top, uint64_t begin, uint64_t end, Direction direction,
             Visitor<std::string_view, std::string_view> fn) const;
  void prefetch(std::vector<TreePlace> sorted, size_t leaf_bytes_max = SIZE_MAX) const;

 private:
  const Tree& tree_;
};

}  // namespace cantle::respgate
