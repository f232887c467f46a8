// PageSearch: looks up many keys at once in a committed LMDB tree.
//
// A binary search in a large tree waits for a cache miss at almost every step. These searches take their steps in turn,
// so the misses overlap. They give no result where a page looks damaged, and they do not verify rows.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "lib/store/index/index.h"
#include "lib/store/index/lmdb/lmdb_pages.h"

namespace cantle::store {

class PageSearch {
 public:
  PageSearch(std::string_view map, size_t page_bytes, std::string_view tree) : tree_(map, page_bytes, tree) {}

  // The first row at or after each key, if it is in the key's leaf or in the next leaf of the same branch.
  std::vector<std::optional<KeyValue>> seek(std::span<const std::string_view> keys) const;

  // The leaf for each key, or an empty view. The leaves are not read.
  std::vector<std::string_view> find_leaves(std::span<const std::string_view> keys) const;

  // The last row before a key, and the first at or after it, as far as they are in its leaf.
  struct Neighbours {
    std::optional<KeyValue> before, at;
  };
  // `leaves` come from find_leaves(), or are copies of them.
  std::vector<Neighbours> find_rows(std::span<const std::string_view> keys,
                                    std::span<const std::string_view> leaves) const;

 private:
  std::optional<KeyValue> row(std::string_view leaf, size_t index) const;

  lmdb_file::MappedTree tree_;
};

}  // namespace cantle::store
