#include "lib/store/index/runs/batch_lookup.h"

#include <algorithm>
#include <memory>

#include "lib/common/base/footprint.h"
#include "lib/store/index/row_checksum.h"

namespace cantle::store {

void BatchLookup::fetch(std::span<const std::string> keys) {
  count_ = keys.size();
  next_ = 0;
  if (items_.size() < count_) items_.resize(count_);
  for (size_t i = 0; i < count_; i++) {
    auto& item = items_[i];
    item.key = keys[i];
    item.hash = base::hash128(item.key);
    item.block.reset();
    item.in_no_run = true;
    item.known = false;
  }
  pieces_ = tree_.page_search(Db::pieces);
  locate_blocks();
  read_pages();
}

// Keys are usually asked for in the order of the batch.
const BatchLookup::Row* BatchLookup::find(std::string_view key) {
  for (size_t i = 0; i < count_; i++) {
    if (next_ >= count_) next_ = 0;
    if (const auto& item = items_[next_++]; item.key == key)
      return item.known && !tree_.integrity()->is_quarantined(key) ? &item.row : nullptr;
  }
  return nullptr;
}

std::vector<std::optional<KeyValue>> BatchLookup::seek_tiles(const Items& items) {
  std::vector<std::string_view> keys(items.size());
  std::ranges::transform(items, keys.begin(), &Item::tile_key);
  auto tiles = pieces_ != nullptr ? pieces_->seek(keys) : std::vector<std::optional<KeyValue>>(keys.size());
  std::unique_ptr<Cursor> cursor;  // for a tile under the next branch
  for (size_t i = 0; i < keys.size(); i++) {
    auto& tile = tiles[i];
    if (!tile && !cursor) cursor = tree_.cursor(Db::pieces).value_or(nullptr);
    if (!tile && cursor) tile = cursor->seek(keys[i]).value_or(std::nullopt);
    const auto prefix = keys[i].substr(0, keys[i].size() - items[i]->key.size());
    if (tile && !tile->key.starts_with(prefix)) tile.reset();
  }
  return tiles;
}

void BatchLookup::check_filters(size_t run, Items& matched) {
  const auto filter_prefix = tile_prefix(TileKind::filter, runs_.runs()[run].id);
  const auto block_prefix = tile_prefix(TileKind::block, runs_.runs()[run].id);
  Items covered;
  covered.reserve(count_);
  for (auto& item : batch()) {
    if (!item.in_no_run || !runs_.runs()[run].covers(item.key)) continue;
    item.tile_key.assign(filter_prefix).append(item.key);
    covered.push_back(&item);
  }
  const auto filters = seek_tiles(covered);
  for (const auto& stored : filters)
    if (stored) base::Footprint::prefetch(stored->value.data(), std::min(stored->value.size(), kRunRowMax));
  for (size_t i = 0; i < covered.size(); i++) {
    auto& item = *covered[i];
    item.in_no_run = false;
    if (!filters[i] || !key_intact(Db::pieces, *filters[i])) continue;
    const auto filter = decode_tile(*filters[i]);  // if damaged, it matches every key
    if (item.key <= filter.low || item.key > filter.high) continue;
    item.in_no_run = !filter_matches(filter.body, item.hash);
    if (item.in_no_run) continue;
    item.run = run;
    item.tile_key.assign(block_prefix).append(item.key);
    matched.push_back(&item);
  }
}

void BatchLookup::locate_blocks() {
  Items matched;
  matched.reserve(count_);
  for (size_t run = 0; run < runs_.runs().size(); run++) check_filters(run, matched);
  const auto blocks = seek_tiles(matched);
  for (size_t i = 0; i < matched.size(); i++)
    if (blocks[i]) matched[i]->block = {matched[i]->run, *blocks[i]};
}

void BatchLookup::read_pages() {
  const auto& header = tree_.integrity()->header();
  const auto* records = header.checks(Db::records) ? tree_.page_search(Db::records) : nullptr;
  Items in_tree;
  std::vector<std::string_view> keys, pages;
  for (auto& item : batch()) {
    if (!item.in_no_run || records == nullptr || !header.covers(Db::records, item.key)) continue;
    in_tree.push_back(&item);
    keys.emplace_back(item.key);
  }
  if (records != nullptr && !keys.empty()) pages = records->find_leaves(keys);
  pages.reserve(count_);
  for (const auto& item : batch())
    if (item.block) pages.push_back(item.block->stored.value);
  tree_.fetch_values(pages);

  if (records != nullptr && !keys.empty()) {
    const auto found = records->find_rows(keys, std::span(pages).first(keys.size()));
    for (size_t i = 0; i < found.size(); i++) take_tree_row(*in_tree[i], found[i]);
  }
  size_t next_page = keys.size();
  for (auto& item : batch()) {
    if (item.in_no_run && !item.known) tree_.prefetch(Db::records, item.key);
    if (!item.block) continue;
    const auto block = item.block->stored.value = pages[next_page++];
    base::Footprint::prefetch(block.data(), std::min<size_t>(block.size(), 4096));
    const auto hit = runs_.find_in(*item.block, item.key);
    item.known = hit.has_value();
    if (hit) item.row = hit->value;
  }
}

// A large row is looked up again by its reader, so its leaf has to enter the page cache.
void BatchLookup::take_tree_row(Item& item, const PageSearch::Neighbours& rows) {
  const auto usable = [](const std::optional<KeyValue>& row) {
    return row && row->value.size() <= kRunRowMax && key_intact(Db::records, *row);
  };
  if (!usable(rows.at)) return;
  if (rows.at->key == item.key) {
    item.known = value_intact(*rows.at);
    if (item.known) item.row = rows.at->value.substr(kRowChecksumBytes);
  } else {
    item.known = usable(rows.before) && rows.before->key < item.key && item.key < rows.at->key;
    item.row.reset();
  }
}

}  // namespace cantle::store
