#include "cmd/respgate/tree/tree_reader.h"

#include <algorithm>
#include <utility>

#include "cmd/respgate/tree/page_cache.h"
#include "cmd/respgate/tree/page_source.h"
#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

constexpr size_t kReadAheadFirst = 4, kReadAheadMax = 256;  // pages
constexpr size_t kReadAheadBytes = size_t{1} << 20;
constexpr uint64_t kSizeSamples = 5;

}  // namespace

std::optional<std::string> Tree::get(std::string_view key) const {
  const auto found = Reader(*this).find({key});
  if (!found.has(key)) return std::nullopt;
  return std::string(found.item().value);
}

bool Tree::contains(std::string_view key) const { return Reader(*this).find({key}).has(key); }

uint64_t Tree::lower_bound(std::string_view key) const {
  uint64_t before = 0;
  Reader(*this).find({key}, &before);
  return before;
}

Tree::Element Tree::at(uint64_t rank) const {
  // Callers derive ranks from stored data, such as the contents of another tree.
  if (rank >= size()) damaged();
  const auto found = Reader(*this).find({.rank = rank});
  return {std::string(found.item().key), std::string(found.item().value)};
}

bool Tree::visit(uint64_t begin, uint64_t end, Direction direction,
                 Visitor<std::string_view, std::string_view> fn) const {
  end = std::min(end, size());
  return begin >= end || Reader(*this).visit({&root_}, begin, end, direction, fn);
}

void Tree::prefetch(std::vector<std::string> keys, size_t leaf_bytes_max) const {
  if (id_ == 0) return;
  std::sort(keys.begin(), keys.end());
  std::vector<TreePlace> places(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) places[i].key = keys[i];
  Reader(*this).prefetch(std::move(places), leaf_bytes_max);
}

void Tree::prefetch_ranks(std::vector<uint64_t> ranks) const {
  if (id_ == 0) return;
  std::sort(ranks.begin(), ranks.end());
  std::vector<TreePlace> places(ranks.size());
  for (size_t i = 0; i < ranks.size(); ++i) places[i].rank = ranks[i];
  Reader(*this).prefetch(std::move(places));
}

uint64_t Tree::estimated_bytes() const {
  if (root_.page.is_leaf()) return root_.page.bytes().size();
  double per_element = 0;
  for (uint64_t sample = 0; sample < kSizeSamples; ++sample) {
    TreePlace place{.rank = size() * sample / kSizeSamples};
    PageHandle handle{&root_};
    while (handle.page().level() > 1) handle = Reader(*this).child(handle, place.step(handle.page()));
    const auto& page = handle.page();
    uint64_t bytes = page.bytes().size();
    for (size_t i = 0; i < page.size(); ++i) bytes += page.child(i).bytes + kPageKeyBytes + kPageTagBytes;
    per_element += static_cast<double>(bytes) / static_cast<double>(page.count() * kSizeSamples);
  }
  return static_cast<uint64_t>(std::min(per_element * static_cast<double>(size()), 1e18));
}

void Tree::damaged() const {
  if (source_ != nullptr) source_->bad_page(id_);
  base::check_failed("the tree is consistent", __FILE__, __LINE__);
}

size_t TreePlace::step(const Page& page) {
  if (key) return page.search(*key);
  if (page.is_leaf()) return rank;
  const size_t last = page.size() - 1;
  if (const uint64_t before = page.count() - page.child_count(last); rank >= before) {
    rank -= before;
    return last;
  }
  for (size_t index = 0;; ++index) {
    const uint64_t count = page.child_count(index);
    if (rank < count) return index;
    rank -= count;
  }
}

PageHandle Tree::Reader::child(const PageHandle& parent, size_t index) const {
  if (const auto* node = parent.changed_child(index)) return {node};
  return {nullptr, tree_.source_->load_page(tree_.id_, parent.page().child(index))};
}

Tree::Reader::Position Tree::Reader::find(TreePlace place, uint64_t* before) const {
  PageHandle handle{&tree_.root_};
  size_t index = place.step(handle.page());
  while (!handle.page().is_leaf()) {
    for (size_t i = 0; before != nullptr && i < index; ++i) *before += handle.page().child_count(i);
    handle = child(handle, index);
    index = place.step(handle.page());
  }
  if (before != nullptr) *before += index;
  return {std::move(handle), index};
}

bool Tree::Reader::visit_children(const PageHandle& parent, size_t begin, size_t end, Direction direction,
                                  Visitor<size_t, const PageHandle&> fn) const {
  const size_t count = end - begin;
  if (count == 1) return fn(begin, child(parent, begin));
  const auto index_of = [&](size_t n) { return direction == Direction::forward ? begin + n : end - 1 - n; };
  std::vector<PagePtr> batch;
  size_t used = 0, window = kReadAheadFirst;
  for (size_t n = 0; n < count; ++n) {
    PageHandle handle{parent.changed_child(index_of(n))};
    if (handle.node == nullptr && used == batch.size()) {
      std::vector<PageRef> refs;
      for (size_t ahead = n, bytes = 0; ahead < count && refs.size() < window; ++ahead) {
        if (parent.changed_child(index_of(ahead)) != nullptr) continue;
        const auto ref = parent.page().child(index_of(ahead));
        bytes += ref.bytes;
        if (ahead > n && bytes > kReadAheadBytes) break;
        refs.push_back(ref);
      }
      batch = tree_.source_->load_pages(tree_.id_, refs);
      used = 0;
      window = kReadAheadMax;
    }
    if (handle.node == nullptr) handle.stored = std::move(batch[used++]);
    if (!fn(index_of(n), handle)) return false;
  }
  return true;
}

bool Tree::Reader::visit(const PageHandle& top, uint64_t begin, uint64_t end, Direction direction,
                         Visitor<std::string_view, std::string_view> fn) const {
  const auto& page = top.page();
  if (page.is_leaf()) {
    for (uint64_t n = 0; n < end - begin; ++n) {
      const auto item = page.item(direction == Direction::forward ? begin + n : end - 1 - n);
      if (!fn(item.key, item.value)) return false;
    }
    return true;
  }
  TreePlace low{.rank = begin}, high{.rank = end - 1};
  const size_t first = low.step(page), last = high.step(page);
  return visit_children(top, first, last + 1, direction, [&](size_t index, const PageHandle& below) {
    return visit(below, index == first ? low.rank : 0, index == last ? high.rank + 1 : below.page().count(), direction,
                 fn);
  });
}

void Tree::Reader::prefetch(std::vector<TreePlace> sorted, size_t leaf_bytes_max) const {
  struct Branch {
    PageHandle handle;
    size_t begin, end;  // in `sorted`
  };
  std::vector<Branch> branches{{{&tree_.root_}, 0, sorted.size()}};
  for (size_t level = tree_.root_.page.level(); level > 0; --level) {
    std::vector<Branch> below;
    std::vector<PageRef> refs;
    // Further pages could be evicted before they are used.
    size_t budget = tree_.source_->page_cache().capacity() / 4;
    for (const auto& branch : branches) {
      for (size_t i = branch.begin, previous = SIZE_MAX; i < branch.end; ++i) {
        const size_t index = sorted[i].step(branch.handle.page());
        if (std::exchange(previous, index) == index) {
          ++below.back().end;
          continue;
        }
        const auto* node = branch.handle.changed_child(index);
        if (node == nullptr) {
          const auto ref = branch.handle.page().child(index);
          if (level == 1 && ref.bytes > leaf_bytes_max) {
            previous = SIZE_MAX;
            continue;
          }
          if (ref.bytes > budget) break;
          budget -= ref.bytes;
          refs.push_back(ref);
        }
        below.push_back({{node}, i, i + 1});
      }
    }
    auto pages = tree_.source_->load_pages(tree_.id_, refs);
    auto next = pages.begin();
    for (auto& branch : below)
      if (branch.handle.node == nullptr) branch.handle.stored = std::move(*next++);
    branches = std::move(below);
  }
}

}  // namespace cantle::respgate
