// PageSearch: looks up many keys at once in a committed LMDB tree.
//
// A binary search in a large tree waits for a cache miss at almost every step. These searches take their steps in turn,
// so the misses overlap. They give no result where a page looks damaged, and they do not verify rows.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "lib/store/index/index.h"

namespace cantle::store {

class PageSearch {
 public:
  // `map`: the file's pages. `tree`: a database's row in LMDB's main database.
  PageSearch(std::string_view map, size_t page_bytes, std::string_view tree);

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
  std::string_view from_page(uint64_t number) const;
  std::optional<KeyValue> row(std::string_view leaf, size_t index) const;

  std::string_view map_;
  size_t page_bytes_;
  uint64_t root_ = UINT64_MAX;
  uint16_t depth_ = 0;
};

// Implemented by the readers of an index that may be stored in LMDB.
class SearchablePages {
 public:
  virtual ~SearchablePages() = default;
  virtual std::optional<PageSearch> page_search(Db db) = 0;
};

// Valid for the reader's current snapshot.
inline std::optional<PageSearch> page_search_of(Reader& reader, Db db) {
  auto* pages = dynamic_cast<SearchablePages*>(&reader);
  return pages != nullptr ? pages->page_search(db) : std::nullopt;
}

}  // namespace cantle::store
