// The stored format of sorted runs: blocks of rows, and Bloom filters of their keys. See design/store.md.
//
// A run is two sequences of tiles, one of blocks and one of filters. A tile is a row of Db::pieces that covers the keys
// in (low, high]. The tiles of a sequence leave no gaps, so one intact tile proves that a key is absent.
//
// Threads: any; no state.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/store/index/index.h"

namespace cantle::store {

constexpr size_t kRunRowMax = 1900;  // bytes of value; larger rows fill a page of the tree well enough

enum class TileKind : char { filter = 0, block = 1 };
std::string tile_prefix(TileKind kind, uint64_t run);  // followed by `high`, it is the tile's key
std::string encode_tile(std::string_view tile_key, std::string_view low, std::string_view body);
size_t tile_overhead(std::string_view low);

struct Tile {
  std::string_view low, high, body;
  bool intact = false;  // if not, there is no body
};
// Requires key_intact(). `low` of a damaged tile is left empty.
Tile decode_tile(const KeyValue& stored);

// The extent of a key of Db::records. A block holds rows of one extent, so that damage stays within one table.
inline std::string_view extent_prefix(std::string_view key) { return key.substr(0, 4); }

class RunBlock {
 public:
  RunBlock() = default;
  explicit RunBlock(std::string_view body);
  size_t size() const { return ends_.size() / 2; }
  KeyValue operator[](size_t i) const;
  size_t lower_bound(std::string_view key) const;

 private:
  std::string_view rows_, ends_;
};

class RunBlockBuilder {
 public:
  void add(const KeyValue& row);
  bool empty() const { return ends_.empty(); }
  size_t bytes_with(const KeyValue& row) const;
  std::string take();

 private:
  std::string rows_, ends_;
};

std::string encode_filter(const std::vector<base::Hash128>& keys);
bool filter_matches(std::string_view filter, const base::Hash128& key);

}  // namespace cantle::store
