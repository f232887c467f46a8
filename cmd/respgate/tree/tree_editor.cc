// Changes to a Tree. Each copies its path into memory, and splits or merges pages on the way back up.
#include <algorithm>
#include <iterator>

#include "cmd/respgate/tree/page_source.h"
#include "cmd/respgate/tree/tree_reader.h"

namespace cantle::respgate {

namespace {

// A page with this many items or fewer may be this many times as large, so that long elements still share records.
constexpr size_t kFewPageItems = 4;

// The shortest key above `left` that is not above `right`.
std::string_view separator_between(std::string_view left, std::string_view right) {
  const auto common = std::mismatch(left.begin(), left.end(), right.begin(), right.end()).second - right.begin();
  return right.substr(0, static_cast<size_t>(common) + 1);
}

PageRef unsaved_ref(const TreeNode& node) {
  return {.count = node.page.count(), .bytes = static_cast<uint32_t>(node.page.bytes().size())};
}

auto child_slot(TreeNode& node, size_t index) { return node.children.begin() + static_cast<ptrdiff_t>(index); }

}  // namespace

class Tree::Editor {
 public:
  explicit Editor(Tree& tree) : tree_(tree) {}

  // Calls `change` with the leaf and the index of `place`.
  void edit(TreePlace place, absl::FunctionRef<void(Page&, size_t)> change) {
    at_front_ = at_back_ = true;
    descend(tree_.root_, place, change);
    repair_root();
  }

  // The range is not empty.
  void erase(TreeNode& node, uint64_t begin, uint64_t end) {
    shrank_ = true;
    if (node.page.is_leaf()) return node.page.erase(begin, end);
    TreePlace low{.rank = begin}, high{.rank = end - 1};
    const size_t first = low.step(node.page), last = high.step(node.page);
    for (size_t index = last + 1; index-- > first;) {
      const uint64_t count = node.page.child_count(index);
      const uint64_t from = index == first ? low.rank : 0, to = index == last ? high.rank + 1 : count;
      if (to - from == count) {
        free_subtree({&node}, index);
        remove_child(node, index);
      } else {
        erase(open(node, index), from, to);
        node.page.set_child(index, unsaved_ref(*node.children[index]));
      }
    }
    for (const size_t index : {first + 1, first})
      if (index < node.children.size() && node.children[index]) repair(node, index);
  }

  void repair_root() {
    auto& top = tree_.root_;
    if (top.page.count() == 0) top = {};
    while (shrank_ && top.children.size() == 1 && top.page.child(0).bytes <= merged_max()) {
      auto only = std::move(open(top, 0));
      tree_.free_page(only.origin);
      top = {std::move(only.page), std::move(only.children)};
    }
    // A root that cannot be split also moves down, which bounds the size of the head.
    while (tree_.is_overfull(top.page)) {
      auto below = std::make_unique<TreeNode>(std::move(top));
      top = {Page(static_cast<uint8_t>(below->page.level() + 1))};
      top.page.insert_child(0, {}, unsaved_ref(*below));
      top.children.push_back(std::move(below));
      split(top, 0, true);
    }
  }

 private:
  size_t merged_max() const { return tree_.page_bytes_ * 3 / 4; }

  void descend(TreeNode& node, TreePlace& place, absl::FunctionRef<void(Page&, size_t)> change) {
    const size_t index = place.step(node.page);
    at_front_ = at_front_ && index == 0;
    at_back_ = at_back_ && index + 1 >= node.page.size();
    if (node.page.is_leaf()) {
      const size_t before = node.page.bytes().size();
      change(node.page, index);
      shrank_ = node.page.bytes().size() < before;
      return;
    }
    descend(open(node, index), place, change);
    repair(node, index);
  }

  TreeNode& open(TreeNode& parent, size_t index) {
    auto& node = parent.children[index];
    if (!node) {
      const auto ref = parent.page.child(index);
      const auto page = tree_.source_->load_page(tree_.id_, ref);
      tree_.source_->page_used(page->memory());
      node = std::make_unique<TreeNode>(TreeNode::of(*page));
      if (!tree_.shared_) node->origin = ref;
    }
    return *node;
  }

  // Restores the invariants after a change in a child.
  void repair(TreeNode& parent, size_t index) {
    const auto& node = *parent.children[index];
    if (node.page.count() == 0) {
      tree_.free_page(node.origin);
      return remove_child(parent, index);
    }
    parent.page.set_child(index, unsaved_ref(node));
    if (!shrank_ || node.page.bytes().size() > merged_max() / 2) return split(parent, index, true);
    if (index > 0 && merge(parent, index - 1)) return;
    if (index + 1 < parent.page.size()) merge(parent, index);
  }

  // With `near_edit`, growth at either end of the tree leaves full pages behind.
  void split(TreeNode& parent, size_t index, bool near_edit) {
    auto& left = *parent.children[index];
    const size_t items = left.page.size(), least = left.page.is_leaf() ? 1 : 2;
    if (!tree_.is_overfull(left.page) || items < 2 * least) return;
    size_t cut = least;
    if (near_edit && at_back_)
      cut = items - least;
    else if (!near_edit || !at_front_)
      while (cut < items - least && left.page.offset(cut) + left.page.offset(cut + 1) < left.page.bytes().size()) ++cut;

    auto right = std::make_unique<TreeNode>();
    right->page = left.page.split(cut);
    const auto key = right->page.item(0).key;
    parent.page.insert_child(index + 1, left.page.is_leaf() ? separator_between(left.page.item(cut - 1).key, key) : key,
                             {});
    if (!left.page.is_leaf()) {
      right->page.set_child_key(0, {});
      std::move(child_slot(left, cut), left.children.end(), std::back_inserter(right->children));
      left.children.resize(cut);
    }
    parent.page.set_child(index, unsaved_ref(left));
    parent.page.set_child(index + 1, unsaved_ref(*right));
    parent.children.insert(child_slot(parent, index + 1), std::move(right));
    split(parent, index + 1, false);
    split(parent, index, false);
  }

  // Joins a child and the next one if they fit in one page. The parent has their sizes, so deciding needs no read.
  bool merge(TreeNode& parent, size_t index) {
    const auto key = parent.page.level() > 1 ? parent.page.item(index + 1).key : std::string_view();
    if (key.size() + parent.page.child(index).bytes + parent.page.child(index + 1).bytes > merged_max()) return false;
    auto& left = open(parent, index);
    auto& right = open(parent, index + 1);
    if (!right.page.is_leaf()) right.page.set_child_key(0, key);
    left.page.append(right.page);
    std::move(right.children.begin(), right.children.end(), std::back_inserter(left.children));
    tree_.free_page(right.origin);
    remove_child(parent, index + 1);
    parent.page.set_child(index, unsaved_ref(left));
    return true;
  }

  static void remove_child(TreeNode& parent, size_t index) {
    parent.page.erase(index, index + 1);
    parent.children.erase(child_slot(parent, index));
    if (index == 0 && !parent.children.empty()) parent.page.set_child_key(0, {});
  }

  void free_subtree(const PageHandle& parent, size_t index) {
    if (tree_.shared_) return;
    const auto* node = parent.changed_child(index);
    tree_.free_page(node != nullptr ? node->origin : parent.page().child(index));
    if (parent.page().level() == 1 || (node == nullptr && tree_.freed_.size() > kFreedPagesMax)) return;
    const auto inner = Reader(tree_).child(parent, index);
    for (size_t i = 0; i < inner.page().size(); ++i) free_subtree(inner, i);
  }

  Tree& tree_;
  bool at_front_ = false, at_back_ = false, shrank_ = false;  // properties of the edit
};

bool Tree::put(std::string_view key, std::string_view value) {
  const auto found = Reader(*this).find({key});
  const bool exists = found.has(key);
  if (exists && found.item().value == value) return false;
  Editor(*this).edit({key}, [&](Page& leaf, size_t index) {
    if (exists) leaf.erase(index, index + 1);
    leaf.insert(index, {key, value});
  });
  return !exists;
}

bool Tree::erase(std::string_view key) {
  const auto found = Reader(*this).find({key});
  if (!found.has(key)) return false;
  if (found.leaf.page().bytes().size() > kSharedLeafBytesMax)
    erase_existing(key);  // avoids a copy of the leaf, which would count towards the transaction's limit
  else
    Editor(*this).edit({key}, [](Page& leaf, size_t index) { leaf.erase(index, index + 1); });
  return true;
}

size_t Tree::erase_existing(std::string_view key) {
  uint64_t rank = 0;
  PageRef leaf;
  for (PageHandle handle{&root_}; !handle.page().is_leaf();) {
    const size_t index = handle.page().search(key);
    for (size_t i = 0; i < index; ++i) rank += handle.page().child_count(i);
    leaf = handle.page().child(index);
    if (handle.page().level() == 1) break;
    handle = Reader(*this).child(handle, index);
  }
  if (leaf.count == 1 && leaf.bytes > kSharedLeafBytesMax) {
    erase_range(rank, rank + 1);
    return leaf.bytes;
  }
  Editor(*this).edit({key}, [&](Page& page, size_t index) {
    if (index < page.size() && page.item(index).key == key) page.erase(index, index + 1);
  });
  return 0;
}

void Tree::insert_at(uint64_t rank, std::string_view value) {
  if (rank > size()) damaged();
  Editor(*this).edit({.rank = rank}, [&](Page& leaf, size_t index) { leaf.insert(index, {{}, value}); });
}

void Tree::set_at(uint64_t rank, std::string_view value) {
  if (rank >= size()) damaged();
  Editor(*this).edit({.rank = rank}, [&](Page& leaf, size_t index) {
    const std::string key(leaf.item(index).key);
    leaf.erase(index, index + 1);
    leaf.insert(index, {key, value});
  });
}

void Tree::erase_range(uint64_t begin, uint64_t end) {
  end = std::min(end, size());
  if (begin >= end) return;
  Editor editor(*this);
  editor.erase(root_, begin, end);
  editor.repair_root();
}

void Tree::split_root() { Editor(*this).repair_root(); }

bool Tree::is_overfull(const Page& page) const {
  return page.bytes().size() > page_bytes_ * (page.size() <= kFewPageItems ? kFewPageItems : 1);
}

}  // namespace cantle::respgate
