#include "lib/store/index/runs/run_eraser.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace cantle::store {

base::Result<std::optional<RunReader::Hit>> RunEraser::find(std::string_view key, size_t from) {
  for (;;) {
    TRY_ASSIGN(const auto hit, reader_.find(key, from));
    if (!hit || hit->block.intact) return hit;
    TRY(discard({hit->run, block_keys(reader_.runs()[hit->run], hit->block)}));
  }
}

base::Status RunEraser::erase(std::string_view key, size_t from) {
  while (from < reader_.runs().size()) {
    TRY_ASSIGN(const auto hit, find(key, from));
    if (!hit) break;
    TRY(erase_row(reader_.list().runs[hit->run], hit->block, key));
    from = hit->run + 1;
  }
  return base::ok();
}

base::Status RunEraser::erase_row(Run& run, const Tile& tile, std::string_view key) {
  const RunBlock block(tile.body);
  RunBlockBuilder rest;
  for (size_t i = 0; i < block.size(); i++) {
    const auto row = block[i];
    if (row.key != key) {
      rest.add(row);
      continue;
    }
    const uint64_t bytes = row.key.size() + row.value.size();
    run.bytes -= std::min(run.bytes, bytes);
    run.erased += bytes;
  }
  const std::string low(tile.low), high(tile.high);
  return rest.empty() ? remove_block(run, low, high) : replace_block(run, low, high, rest.take());
}

// The next block takes over the keys, so that scans do not have to pass many empty ones.
base::Status RunEraser::remove_block(const Run& run, const std::string& low, const std::string& high) {
  if (high < run.last) {
    TRY_ASSIGN(const auto next, TileCursor(tree_, TileKind::block, run).find(high + '\0'));
    if (next.intact) {
      TRY(replace_block(run, low, std::string(next.high), std::string(next.body)));
      return delete_tile(tile_prefix(TileKind::block, run.id) + high);
    }
  }
  return replace_block(run, low, high, "");
}

// Deletes first, because LMDB would keep the old page for a much shorter value.
base::Status RunEraser::replace_block(const Run& run, const std::string& low, const std::string& high,
                                      const std::string& body) {
  const auto key = tile_prefix(TileKind::block, run.id) + high;
  TRY(delete_tile(key));
  return tree_.put(Db::pieces, key, encode_tile(key, low, body));
}

// A delete that a damaged key misleads would leave the old tile in place, with a valid checksum.
base::Status RunEraser::delete_tile(const std::string& tile_key) {
  TRY_ASSIGN(const auto stored, tree_.get(Db::pieces, tile_key));
  if (!stored) return base::fail(tree_.integrity()->condemn("index: the blocks of a run are out of order"));
  return tree_.del(Db::pieces, tile_key);
}

base::Status RunEraser::discard(const DamagedBlock& block) {
  const Run& run = reader_.runs()[block.run];
  if (block.keys.empty()) return base::ok();
  TRY_ASSIGN(const auto tile, TileCursor(tree_, TileKind::block, run).find(block.keys.begin));
  if (tile.intact) return base::ok();
  TRY(replace_block(run, std::string(tile.low), std::string(tile.high), ""));
  std::vector<std::string> replaced;
  {
    TRY_ASSIGN(auto tree, tree_.cursor(Db::records));
    MergedCursor older(reader_, block.run + 1, reader_.runs().size(), std::move(tree));
    TRY_ASSIGN(auto row, older.seek(block.keys.begin));
    while (row && block.keys.contains(row->key)) {
      TRY_ASSIGN(const bool likely, reader_.may_contain(block.run, row->key));
      if (likely) replaced.emplace_back(row->key);
      TRY_ASSIGN(row, older.next());
    }
  }
  for (const auto& key : replaced) {
    TRY(erase(key, block.run + 1));
    TRY(tree_.del(Db::records, key));
  }
  tree_.integrity()->note(block.keys);
  return tree_.integrity()->quarantine(block.keys);
}

base::Status RunEraser::discard_damage_in(const model::Interval& keys) {
  std::vector<DamagedBlock> damaged;
  for (size_t i = 0; i < reader_.runs().size(); i++) {
    const Run& run = reader_.runs()[i];
    const auto from = std::max(keys.begin, run.first);
    if (run.last.empty() || !run.covers(from) || !keys.contains(from)) continue;
    TileCursor tiles(tree_, TileKind::block, run);
    TRY_ASSIGN(auto tile, tiles.find(from));
    for (;;) {
      if (!tile.intact) damaged.push_back({i, block_keys(run, tile)});
      if (tile.high >= run.last || !keys.contains(tile.high)) break;
      TRY_ASSIGN(tile, tiles.next());
    }
  }
  for (const auto& block : damaged) TRY(discard(block));
  return base::ok();
}

base::Result<bool> RunEraser::trim(const Run& run, TileKind kind, size_t max) {
  const auto prefix = tile_prefix(kind, run.id), end = prefix + run.first;
  std::vector<std::string> keys;
  {
    TRY_ASSIGN(const auto cursor, tree_.cursor(Db::pieces));
    TRY_ASSIGN(auto row, cursor->seek(prefix));
    while (row && row->key < end && keys.size() < max) {
      // A damaged key could belong to a tile that is still needed.
      if (!row->key.starts_with(prefix) || !key_intact(Db::pieces, *row))
        return base::fail(tree_.integrity()->condemn("index: the key of a run's block is damaged"));
      keys.emplace_back(row->key);
      TRY_ASSIGN(row, cursor->next());
    }
  }
  for (const auto& key : keys) TRY(tree_.del(Db::pieces, key));
  return keys.size() < max;
}

}  // namespace cantle::store
