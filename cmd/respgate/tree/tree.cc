// Opening, copying and saving a Tree.
#include "cmd/respgate/tree/tree.h"

#include <algorithm>
#include <utility>

#include "cmd/respgate/tree/page_cache.h"
#include "cmd/respgate/tree/page_writer.h"
#include "cmd/respgate/tree/tree_reader.h"

namespace cantle::respgate {

namespace {

TreeNode copy_of_node(const TreeNode& node) {
  auto copy = TreeNode::of(node.page);
  for (size_t i = 0; i < node.children.size(); ++i)
    if (node.children[i]) copy.children[i] = std::make_unique<TreeNode>(copy_of_node(*node.children[i]));
  return copy;
}

bool reaches_stored_page(const TreeNode& node) {
  return std::any_of(node.children.begin(), node.children.end(),
                     [](const auto& child) { return !child || reaches_stored_page(*child); });
}

// Calls `fn` for each node in memory below `node`.
void for_each_node(const TreeNode& node, absl::FunctionRef<void(TreeNode&)> fn) {
  for (const auto& child : node.children) {
    if (!child) continue;
    fn(*child);
    for_each_node(*child, fn);
  }
}

}  // namespace

TreeNode TreeNode::of(Page contents) {
  TreeNode node{std::move(contents)};
  if (!node.page.is_leaf()) node.children.resize(node.page.size());
  return node;
}

void Tree::open(Page root_page, TreeId id, PageSource& source) {
  root_ = TreeNode::of(std::move(root_page));
  id_ = id;
  source_ = &source;
}

Tree Tree::copy() const {
  Tree other(page_bytes_);
  other.root_ = copy_of_node(root_);
  other.source_ = source_;
  other.id_ = id_;
  other.shared_ = true;
  return other;
}

bool Tree::has_stored_pages() const { return id_ != 0 && reaches_stored_page(root_); }

size_t Tree::memory() const {
  size_t bytes = root_.page.memory();
  for_each_node(root_, [&](const TreeNode& node) { bytes += sizeof(TreeNode) + node.page.memory(); });
  return bytes;
}

void Tree::add_unsaved(PageTotals& totals) const {
  if (is_overfull(root_.page)) {
    auto divided = copy();
    divided.split_root();
    return divided.add_unsaved(totals);
  }
  totals.bytes += root_.page.bytes().size();
  if (shared_) return add_all_below({&root_}, totals);
  for_each_node(root_, [&](const TreeNode& node) { totals.add_page(node.page.bytes().size()); });
}

void Tree::add_all_below(const PageHandle& top, PageTotals& totals) const {
  const auto& page = top.page();
  for (size_t i = 0; !page.is_leaf() && i < page.size(); ++i) totals.add_page(page.child(i).bytes);
  if (page.level() < 2) return;
  Reader(*this).visit_children(top, 0, page.size(), Direction::forward, [&](size_t, const PageHandle& inner) {
    add_all_below(inner, totals);
    return true;
  });
}

void Tree::save(PageWriter& writer) {
  save_below(root_, writer);
  source_ = &writer.source();
  id_ = writer.tree();
  shared_ = false;
}

void Tree::save_below(TreeNode& parent, PageWriter& writer) {
  const auto save_child = [&](size_t index, const PageHandle& handle) {
    auto node = handle.node != nullptr ? std::move(*parent.children[index]) : TreeNode::of(*handle.stored);
    parent.children[index].reset();
    save_below(node, writer);
    const auto ref = writer.write(std::move(node.page), node.origin);
    if (ref.id != node.origin.id) free_page(node.origin);
    parent.page.set_child(index, ref);
    return true;
  };
  if (shared_) {
    Reader(*this).visit_children({&parent}, 0, parent.children.size(), Direction::forward, save_child);
    return;
  }
  for (size_t i = 0; i < parent.children.size(); ++i)
    if (parent.children[i]) save_child(i, {parent.children[i].get()});
}

void Tree::detach() {
  for_each_node(root_, [this](TreeNode& node) { free_page(std::exchange(node.origin, {})); });
  id_ = 0;
  shared_ = false;
}

void Tree::free_page(const PageRef& ref) {
  if (ref.id != 0) freed_.emplace_back(id_, ref);
}

void Tree::take_freed(std::vector<std::string>& keys) {
  for (const auto& [tree, ref] : freed_) {
    add_page_keys(keys, tree, ref);
    source_->page_cache().retire(ref.id);
  }
  freed_.clear();
}

}  // namespace cantle::respgate
