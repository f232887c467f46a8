// Page: one node of a counted B-tree, kept in its stored encoding. lib/design/redis.md specifies the format.
//
// A leaf has level 0 and holds the elements. Item i of an inner page has the lowest possible key of child i and a
// PageRef to it. The key of item 0 is empty.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cantle::respgate {

using TreeId = uint64_t;  // 0: none
using PageId = uint64_t;  // 0: none

// One version of a stored page.
struct PageRef {
  PageId id = 0;
  uint64_t tag = 0;    // random, and different in each version
  uint64_t count = 0;  // elements in and below the page
  uint32_t bytes = 0;
  uint8_t level = 0;
};

// The part of a head that refers to pages.
struct TreeTop {
  TreeId tree = 0;
  std::vector<PageRef> children{};
};

struct PageItem {
  std::string_view key{}, value{};
};

class Page {
 public:
  explicit Page(uint8_t page_level = 0) : level_(page_level) {}
  // Safe on any input. It does not check the order of the keys.
  static std::optional<Page> decode(uint8_t page_level, std::string_view encoding);

  std::string_view bytes() const { return {bytes_.data(), bytes_.size()}; }
  uint8_t level() const { return level_; }
  bool is_leaf() const { return level_ == 0; }
  size_t size() const { return ends_.size(); }  // items
  uint64_t count() const { return is_leaf() ? size() : count_; }
  size_t memory() const { return sizeof(Page) + bytes_.capacity() + ends_.capacity() * sizeof(uint32_t); }
  size_t offset(size_t index) const { return index == 0 ? 0 : ends_[index - 1]; }
  bool matches(const PageRef& ref) const {
    return level_ == ref.level && count() == ref.count && bytes_.size() == ref.bytes;
  }
  PageItem item(size_t index) const;
  PageRef child(size_t index) const;
  uint64_t child_count(size_t index) const;
  // In a leaf, the first item that is not below `key`. In an inner page, the child that covers `key`.
  size_t search(std::string_view key) const;

  // The arguments must not point into this page.
  void insert(size_t index, PageItem added);
  void insert_child(size_t index, std::string_view key, const PageRef& ref);
  void set_child(size_t index, const PageRef& ref);
  void set_child_key(size_t index, std::string_view key);
  void erase(size_t begin, size_t end);
  void append(const Page& other, size_t begin = 0);
  // Moves the items from `index` on to a new page.
  Page split(size_t index);
  void reserve(size_t items, size_t length);
  void shrink();  // releases spare memory

 private:
  std::vector<char> bytes_;
  std::vector<uint32_t> ends_;  // of the items, in bytes_
  uint64_t count_ = 0;          // of an inner page
  uint8_t level_;
};

using PagePtr = std::shared_ptr<const Page>;

void add_children(std::vector<PageRef>& refs, const Page& page);  // a leaf has none

// A string that starts with its length as an unsigned LEB128 number.
size_t sized_bytes(std::string_view text);
void put_sized(std::string& out, std::string_view text);
std::optional<std::string_view> take_sized(std::string_view& in);

}  // namespace cantle::respgate
