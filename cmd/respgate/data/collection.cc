#include "cmd/respgate/data/collection.h"

#include <algorithm>

#include "cmd/respgate/tree/page_writer.h"
#include "lib/common/base/bytes.h"
#include "lib/redis/head.h"

namespace cantle::respgate {

namespace {

constexpr size_t kHeadFramingMax = 64;  // the bytes of a head besides the metadata and the roots

}  // namespace

size_t Collection::memory() const {
  size_t bytes = metadata_.size();
  for (const auto& tree : trees_) bytes += tree.memory();
  return bytes;
}

uint64_t Collection::estimated_bytes() const {
  uint64_t bytes = metadata_.size();
  for (const auto& tree : trees_) bytes += tree.estimated_bytes();
  return bytes;
}

bool Collection::open_head(std::string_view body, PageSource& source) {
  auto head = decode_head_body(body);
  if (!head || head->roots.size() != trees_.size()) return false;
  tree_id_ = head->tree;
  metadata_ = head->metadata;
  for (size_t i = 0; i < trees_.size(); ++i) trees_[i].open(std::move(head->roots[i]), tree_id_, source);
  return true;
}

void Collection::copy_from(const Collection& other) {
  metadata_ = other.metadata_;
  for (size_t i = 0; i < trees_.size(); ++i) trees_[i] = other.trees_[i].copy();
  tree_id_ = 0;
}

bool Collection::has_stored_pages() const {
  return std::any_of(trees_.begin(), trees_.end(), [](const Tree& tree) { return tree.has_stored_pages(); });
}

void Collection::add_unsaved(PageTotals& totals) const {
  ++totals.records;
  totals.bytes += kHeadFramingMax + metadata_.size();
  for (const auto& tree : trees_) tree.add_unsaved(totals);
}

std::string Collection::save_head(const PageTarget& target, size_t roots) {
  for (auto& tree : trees_) tree.split_root();
  if (std::all_of(trees_.begin(), trees_.end(), [](const Tree& tree) { return tree.root().is_leaf(); })) {
    detach();
  } else {
    PageWriter writer(target, tree_id_);
    for (auto& tree : trees_) tree.save(writer);
    tree_id_ = writer.tree();
  }
  std::string body;
  base::put_u64_be(body, tree_id_);
  put_sized(body, metadata_);
  for (const auto& tree : std::span(trees_).first(std::min(roots, trees_.size()))) {
    body += static_cast<char>(tree.root().level());
    put_sized(body, tree.root().bytes());
  }
  return body;
}

void Collection::detach() {
  for (auto& tree : trees_) tree.detach();
  tree_id_ = 0;
}

std::vector<std::string> Collection::take_freed() {
  std::vector<std::string> keys;
  for (auto& tree : trees_) tree.take_freed(keys);
  return keys;
}

}  // namespace cantle::respgate
