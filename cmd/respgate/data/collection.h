// Collection: the storage of a value that can span pages. It consists of a few trees, which share one tree
// ID, and a short metadata string. The metadata and the roots form the head.
//
// Collections are move-only. A default-constructed one is empty and stays in memory until it is saved. Any call on a
// stored one may suspend or throw; tree/tree.h also describes ranks, ranges and visitors.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/tree/tree.h"

namespace cantle::respgate {

struct PageTarget;

class Collection {
 public:
  Collection(Collection&&) = default;
  Collection& operator=(Collection&&) = default;

  TreeId tree_id() const { return tree_id_; }  // 0 unless it was stored with pages
  size_t memory() const;                       // of the pages in memory; linear in their number
  uint64_t estimated_bytes() const;            // in storage

  // The rest serves value.h.
  [[nodiscard]] bool open_head(std::string_view body, PageSource& source);
  void copy_from(const Collection& other);
  bool has_stored_pages() const;
  void add_unsaved(PageTotals& totals) const;
  // Writes the changed pages and returns the head's body. Trees after the first `roots` must be empty, and are omitted.
  std::string save_head(const PageTarget& target, size_t roots = SIZE_MAX);
  // Gives up the tree ID and the stored pages. Requires !has_stored_pages().
  void detach();
  std::vector<std::string> take_freed();

 protected:
  explicit Collection(size_t tree_count) : trees_(tree_count) {}
  ~Collection() = default;

  std::vector<Tree> trees_;
  std::string metadata_;

 private:
  TreeId tree_id_ = 0;
};

}  // namespace cantle::respgate
