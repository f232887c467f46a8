// RunReader: finds keys in the sorted runs of one snapshot or write transaction.
//
// A tile whose value is damaged is returned as such. One whose key is damaged or missing condemns the index, as damage
// to LMDB's own structure does.
//
// Threads: those of the Source.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/store/index/checked_index.h"
#include "lib/store/index/runs/run_format.h"
#include "lib/store/index/runs/run_list.h"

namespace cantle::store {

// A position among the tiles of one kind of one run. Views and lifetime are those of a Cursor.
class TileCursor {
 public:
  TileCursor(Source& tree, TileKind kind, const Run& run) : tree_(tree), prefix_(tile_prefix(kind, run.id)) {}

  base::Result<Tile> find(std::string_view key);  // requires Run::covers(key)
  base::Result<Tile> next();                      // requires high < Run::last
  base::Result<Tile> prev();                      // requires low >= Run::first

 private:
  base::Result<Tile> read(const std::optional<KeyValue>& row);
  base::Error broken();

  Source& tree_;
  std::string prefix_;
  std::unique_ptr<Cursor> cursor_;
  Tile tile_;
};

// The keys whose rows a block can hold.
model::Interval block_keys(const Run& run, const Tile& block);

class RunReader {
 public:
  // `tree`: the index without its runs.
  RunReader(Source& tree, const Index& index) : tree_(tree), index_(index) {}
  base::Status load();  // for each new snapshot
  Source& tree() { return tree_; }
  bool cold() const { return index_.cold(); }
  RunList& list() { return list_; }
  const std::vector<Run>& runs() const { return list_.runs; }

  // The newest run, from position `from` on, that has the key or a damaged block in its place.
  struct Hit {
    size_t run = 0;
    Tile block;
    std::string_view value;
  };
  base::Result<std::optional<Hit>> find(std::string_view key, size_t from = 0);
  // False only if the run certainly has no row with the key.
  base::Result<bool> may_contain(size_t run, std::string_view key);
  bool covers(std::string_view key) const;

  // The block for a key in the newest run that may have the key.
  struct UncheckedBlock {
    size_t run = 0;
    KeyValue stored;
  };
  // Does not read the block. If no run has the key, it prefetches the key's page of the tree instead.
  std::optional<UncheckedBlock> locate(std::string_view key);
  // Starts reading the page that most likely holds the key.
  void prefetch(std::string_view key);
  // The same result as find(), or nothing if the block is damaged or lacks the key.
  std::optional<Hit> find_in(const UncheckedBlock& block, std::string_view key) const;

 private:
  // The filter that each run used last. Filters never change, and sorted lookups need the same one many times.
  struct Filter {
    uint64_t run = 0;
    std::string low, high, bits;
  };
  base::Result<bool> matches(std::vector<Filter>& cache, size_t run, std::string_view key, const base::Hash128& hash);

  Source& tree_;
  const Index& index_;
  RunList list_;
  std::string list_bytes_;
  std::vector<Filter> filters_, prefetch_filters_;
};

}  // namespace cantle::store
