// List: elements ordered by position.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "cmd/respgate/data/collection.h"

namespace cantle::respgate {

class List : public Collection {
 public:
  List() : Collection(1) {}

  uint64_t size() const { return trees_[0].size(); }
  bool empty() const { return size() == 0; }
  std::string at(uint64_t index) const { return trees_[0].at(index).value; }
  bool visit(uint64_t begin, uint64_t end, Direction direction, Visitor<std::string_view> fn) const {
    return trees_[0].visit(begin, end, direction, [&](std::string_view, std::string_view value) { return fn(value); });
  }
  bool for_each(Visitor<std::string_view> fn) const { return visit(0, size(), Direction::forward, fn); }

  void insert(uint64_t index, std::string_view element) { trees_[0].insert_at(index, element); }
  void push_front(std::string_view element) { insert(0, element); }
  void push_back(std::string_view element) { insert(size(), element); }
  void set(uint64_t index, std::string_view element) { trees_[0].set_at(index, element); }
  void erase_range(uint64_t begin, uint64_t end) { trees_[0].erase_range(begin, end); }

  // Serves value.h. The elements are the keys of the items.
  bool open_flat(std::span<const PageItem> items, PageSource& source) {
    Page leaf;
    for (const auto& item : items) leaf.insert(leaf.size(), {{}, item.key});
    trees_[0].open(std::move(leaf), 0, source);
    return true;
  }
};

}  // namespace cantle::respgate
