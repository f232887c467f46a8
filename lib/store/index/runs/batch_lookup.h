// BatchLookup: finds the rows for a batch of cold gets, with one round of parallel disk reads.
//
// It answers only from intact, checksummed filters, blocks and rows. Every other key is left to the ordinary lookup,
// which reports the damage.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/store/index/lmdb/page_search.h"
#include "lib/store/index/runs/run_reader.h"

namespace cantle::store {

class BatchLookup {
 public:
  using Row = std::optional<std::string_view>;

  BatchLookup(Reader& tree, RunReader& runs) : tree_(tree), runs_(runs) {}
  // Replaces the previous batch. The results are valid for the current snapshot.
  void fetch(std::span<const std::string> keys);
  void clear() { count_ = 0; }
  // Null if the batch has no result for the key.
  const Row* find(std::string_view key);

 private:
  struct Item {
    std::string key, tile_key;
    base::Hash128 hash;
    size_t run = 0;  // the newest whose filter matches
    std::optional<RunReader::UncheckedBlock> block;
    bool in_no_run = false;  // of those that were searched
    bool known = false;
    Row row;
  };
  using Items = std::vector<Item*>;

  std::span<Item> batch() { return std::span(items_).first(count_); }
  std::vector<std::optional<KeyValue>> seek_tiles(const Items& items);  // by their tile_key
  void check_filters(size_t run, Items& matched);
  void locate_blocks();
  void read_pages();
  void take_tree_row(Item& item, const PageSearch::Neighbours& rows);

  Reader& tree_;
  RunReader& runs_;
  const PageSearch* pieces_ = nullptr;
  std::vector<Item> items_;  // those after count_ only keep their buffers
  size_t count_ = 0, next_ = 0;
};

}  // namespace cantle::store
