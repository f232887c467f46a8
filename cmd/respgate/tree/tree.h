// Tree: a counted B-tree of byte strings. The root and the changed pages are in memory; the others come from a
// PageSource, so any call on a stored tree may suspend or throw.
//
// A tree is ordered either by key (put, erase) or by position, with empty keys (insert_at). A rank counts from 0, and a
// range of ranks is [begin, end), clipped to the size. Access to one element costs O(log n).
//
// Ownership: the source outlives the tree's last use.
#pragma once

#include <absl/functional/function_ref.h>

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "lib/redis/page.h"

namespace cantle::respgate {

class PageSource;
class PageWriter;
struct PageHandle;
struct PageTotals;

enum class Direction : uint8_t { forward, backward };

// A visitor returns false to stop. Its arguments are valid during the call. It may read the tree, but not change it.
template <class... Parts>
using Visitor = absl::FunctionRef<bool(Parts...)>;

constexpr size_t kTreePageBytes = 2000;                     // a larger page is split; not part of the format
constexpr size_t kSharedLeafBytesMax = 4 * kTreePageBytes;  // a larger leaf has only one element
// Beyond this, erasing a range reads no more inner pages and leaves their subtrees to the sweeper.
constexpr size_t kFreedPagesMax = 1000;

// A page in memory.
struct TreeNode {
  Page page = Page();
  std::vector<std::unique_ptr<TreeNode>> children{};  // of an inner page; null if stored and unchanged
  PageRef origin{};                                   // the stored version, if any

  static TreeNode of(Page contents);
};

class Tree {
 public:
  struct Element {
    std::string key{}, value{};
  };

  explicit Tree(size_t page_bytes = kTreePageBytes) : page_bytes_(page_bytes) {}
  Tree(Tree&&) = default;
  Tree& operator=(Tree&&) = default;

  uint64_t size() const { return root_.page.count(); }
  bool empty() const { return size() == 0; }
  std::optional<std::string> get(std::string_view key) const;
  bool contains(std::string_view key) const;
  uint64_t lower_bound(std::string_view key) const;  // the number of smaller keys
  Element at(uint64_t rank) const;                   // rank < size()
  // Visits keys and values, reading ahead. Returns false if the visitor stopped.
  bool visit(uint64_t begin, uint64_t end, Direction direction, Visitor<std::string_view, std::string_view> fn) const;
  // These load the pages of many elements into the cache, with one batch of reads per level.
  void prefetch(std::vector<std::string> keys, size_t leaf_bytes_max = SIZE_MAX) const;
  void prefetch_ranks(std::vector<uint64_t> ranks) const;

  bool put(std::string_view key, std::string_view value);  // true if the key is new
  bool erase(std::string_view key);
  // Erases a key that exists. A large element has a leaf of its own, which is freed without being read; the result is
  // then the leaf's size, and otherwise 0.
  size_t erase_existing(std::string_view key);
  void insert_at(uint64_t rank, std::string_view value);  // rank <= size()
  void set_at(uint64_t rank, std::string_view value);     // rank < size()
  // Does not read the leaves that lie entirely in the range.
  void erase_range(uint64_t begin, uint64_t end);

  // Reports an element that its collection cannot interpret. Throws through the source.
  [[noreturn]] void damaged() const;

  // The rest serves Collection.
  void open(Page root_page, TreeId id, PageSource& source);
  void split_root();  // open() accepts a root of any size
  const Page& root() const { return root_.page; }
  // The copy reads the same stored pages until save() duplicates them.
  Tree copy() const;
  bool has_stored_pages() const;
  size_t memory() const;
  uint64_t estimated_bytes() const;
  void add_unsaved(PageTotals& totals) const;
  // Writes the changed pages below the root and drops them from memory.
  void save(PageWriter& writer);
  // Frees the stored versions of all pages. Requires !has_stored_pages().
  void detach();
  // Appends the keys of the pages freed since the last call. A large erase_range() lists only some of its pages.
  void take_freed(std::vector<std::string>& keys);

 private:
  class Reader;
  class Editor;

  bool is_overfull(const Page& page) const;
  void free_page(const PageRef& ref);
  void add_all_below(const PageHandle& top, PageTotals& totals) const;
  void save_below(TreeNode& parent, PageWriter& writer);

  TreeNode root_;
  size_t page_bytes_;
  PageSource* source_ = nullptr;
  TreeId id_ = 0;
  bool shared_ = false;  // the stored pages belong to another value
  std::vector<std::pair<TreeId, PageRef>> freed_;
};

}  // namespace cantle::respgate
