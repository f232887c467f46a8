#include "lib/store/index/runs/run_reader.h"

#include <algorithm>
#include <utility>

namespace cantle::store {
namespace {

std::optional<RunReader::Hit> hit_in(size_t run, const Tile& tile, std::string_view key) {
  const RunBlock block(tile.body);
  const size_t at = block.lower_bound(key);
  if (at == block.size() || block[at].key != key) return std::nullopt;
  return RunReader::Hit{run, tile, block[at].value};
}

}  // namespace

base::Result<Tile> TileCursor::find(std::string_view key) {
  TRY_ASSIGN(cursor_, tree_.cursor(Db::pieces));
  TRY_ASSIGN(const auto row, cursor_->seek(std::string(prefix_).append(key)));
  TRY_ASSIGN(tile_, read(row));
  if (key <= tile_.low || key > tile_.high) return base::fail(broken());
  return tile_;
}

base::Result<Tile> TileCursor::next() {
  const auto high = tile_.high;
  TRY_ASSIGN(const auto row, cursor_->next());
  TRY_ASSIGN(tile_, read(row));
  if (tile_.low != high) return base::fail(broken());
  return tile_;
}

base::Result<Tile> TileCursor::prev() {
  const auto low = tile_.low;
  TRY_ASSIGN(const auto row, cursor_->prev());
  TRY_ASSIGN(tile_, read(row));
  if (tile_.high != low) return base::fail(broken());
  return tile_;
}

base::Result<Tile> TileCursor::read(const std::optional<KeyValue>& row) {
  if (!row || !row->key.starts_with(prefix_) || !key_intact(Db::pieces, *row)) return base::fail(broken());
  auto tile = decode_tile(*row);
  if (tile.intact) return tile;
  TRY_ASSIGN(const auto other, tree_.cursor(Db::pieces));
  TRY_ASSIGN(const auto before, other->seek_before(row->key));
  if (!before || !before->key.starts_with(prefix_)) return tile;
  if (!key_intact(Db::pieces, *before)) return base::fail(broken());
  tile.low = before->key.substr(prefix_.size());
  return tile;
}

base::Error TileCursor::broken() { return tree_.integrity()->condemn("index: the key of a run's block is damaged"); }

model::Interval block_keys(const Run& run, const Tile& block) {
  return {std::max({std::string(block.low) + '\0', std::string(extent_prefix(block.high)), run.first}),
          std::string(block.high) + '\0'};
}

base::Status RunReader::load() {
  auto& integrity = *tree_.integrity();
  if (integrity.header().format < IndexHeader::kWithRuns) return base::ok();
  TRY_ASSIGN(const auto bytes, tree_.get(Db::meta, kRunListKey));
  if (!list_bytes_.empty() && bytes == list_bytes_) return base::ok();
  auto list = decode_run_list(bytes.value_or(""));
  if (!list) return base::fail(integrity.condemn(list.error().text));
  list_ = std::move(*list);
  list_bytes_ = bytes.value_or("");
  return base::ok();
}

base::Result<bool> RunReader::matches(std::vector<Filter>& cache, size_t run, std::string_view key,
                                      const base::Hash128& hash) {
  const Run& r = runs()[run];
  if (!r.covers(key)) return false;
  if (cache.size() <= run) cache.resize(runs().size());
  Filter& filter = cache[run];
  if (filter.run != r.id || key <= filter.low || key > filter.high) {
    TRY_ASSIGN(const auto tile, TileCursor(tree_, TileKind::filter, r).find(key));
    filter.run = r.id;
    filter.low = tile.low;
    filter.high = tile.high;
    filter.bits = tile.body;  // a damaged filter is empty, and matches every key
  }
  return filter_matches(filter.bits, hash);
}

base::Result<bool> RunReader::may_contain(size_t run, std::string_view key) {
  return matches(filters_, run, key, base::hash128(key));
}

base::Result<std::optional<RunReader::Hit>> RunReader::find(std::string_view key, size_t from) {
  while (from < runs().size() && !runs()[from].covers(key)) from++;
  if (from >= runs().size()) return std::nullopt;
  const auto hash = base::hash128(key);
  for (size_t i = from; i < runs().size(); i++) {
    TRY_ASSIGN(const bool likely, matches(filters_, i, key, hash));
    if (!likely) continue;
    TRY_ASSIGN(const auto tile, TileCursor(tree_, TileKind::block, runs()[i]).find(key));
    if (!tile.intact && block_keys(runs()[i], tile).contains(key)) return Hit{i, tile, {}};
    if (const auto hit = hit_in(i, tile, key)) return hit;
  }
  return std::nullopt;
}

std::optional<RunReader::Hit> RunReader::find_in(const UncheckedBlock& block, std::string_view key) const {
  if (!block.stored.key.starts_with(tile_prefix(TileKind::block, runs()[block.run].id)) ||
      !key_intact(Db::pieces, block.stored))
    return std::nullopt;
  return hit_in(block.run, decode_tile(block.stored), key);
}

bool RunReader::covers(std::string_view key) const { return list_.covers(key); }

// Errors are left to the read that follows.
std::optional<RunReader::UncheckedBlock> RunReader::locate(std::string_view key) {
  const auto hash = base::hash128(key);
  for (size_t i = 0; i < runs().size(); i++) {
    const auto likely = matches(prefetch_filters_, i, key, hash);
    if (!likely) return std::nullopt;
    if (!*likely) continue;
    const auto cursor = tree_.cursor(Db::pieces);
    if (!cursor) return std::nullopt;
    const auto row = (*cursor)->seek(tile_prefix(TileKind::block, runs()[i].id).append(key)).value_or(std::nullopt);
    if (!row) return std::nullopt;
    return UncheckedBlock{i, *row};
  }
  tree_.prefetch(Db::records, key);
  return std::nullopt;
}

void RunReader::prefetch(std::string_view key) {
  if (const auto block = locate(key)) tree_.prefetch_value(block->stored.value);
}

}  // namespace cantle::store
