// RunEraser: removes rows and damaged blocks from sorted runs.
//
// Runs have no delete markers: a key is removed from every run that has it. Deletes therefore free space without a
// merge, and the loss of a block cannot bring a deleted key back.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "lib/store/index/runs/run_cursor.h"

namespace cantle::store {

class RunEraser {
 public:
  RunEraser(WriteTxn& tree, RunReader& reader) : tree_(tree), reader_(reader) {}

  // RunReader::find(), after discarding the damaged blocks that are in the way.
  base::Result<std::optional<RunReader::Hit>> find(std::string_view key, size_t from = 0);
  // From the runs at position `from` and after.
  base::Status erase(std::string_view key, size_t from = 0);
  // Empties the block, deletes the older rows that it may have replaced, and quarantines its keys.
  base::Status discard(const DamagedBlock& block);
  base::Status discard_damage_in(const model::Interval& keys);
  // Deletes up to `max` tiles that lie before Run::first. True if none is left.
  base::Result<bool> trim(const Run& run, TileKind kind, size_t max);

 private:
  base::Status erase_row(Run& run, const Tile& tile, std::string_view key);
  base::Status remove_block(const Run& run, const std::string& low, const std::string& high);
  base::Status replace_block(const Run& run, const std::string& low, const std::string& high, const std::string& body);
  base::Status delete_tile(const std::string& tile_key);

  WriteTxn& tree_;
  RunReader& reader_;
};

}  // namespace cantle::store
