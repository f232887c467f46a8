#include "lib/store/index/runs/run_builder.h"

namespace cantle::store {

base::Status RunBuilder::add(const KeyValue& row) {
  if (extent_prefix(row.key) != extent_prefix(last_) ||
      tile_overhead(block_low_) + block_.bytes_with(row) > block_bytes_)
    TRY(end_block());
  // Each lookup verifies and copies a filter, so a filter is much smaller than a block.
  if (filter_keys_.size() > block_bytes_ / 16) TRY(end_filter());
  if (last_.empty()) run_.first = row.key;
  last_ = row.key;
  block_.add(row);
  filter_keys_.push_back(base::hash128(row.key));
  run_.bytes += row.key.size() + row.value.size();
  return base::ok();
}

base::Status RunBuilder::finish() {
  TRY(end_block());
  TRY(end_filter());
  run_.last = last_;
  return base::ok();
}

base::Status RunBuilder::put_tile(TileKind kind, std::string& low, const std::string& body) {
  const auto key = tile_prefix(kind, run_.id) + last_;
  TRY(tree_.put(Db::pieces, key, encode_tile(key, low, body)));
  low = last_;
  return base::ok();
}

base::Status RunBuilder::end_block() {
  return block_.empty() ? base::ok() : put_tile(TileKind::block, block_low_, block_.take());
}

base::Status RunBuilder::end_filter() {
  if (filter_keys_.empty()) return base::ok();
  const auto filter = encode_filter(filter_keys_);
  filter_keys_.clear();
  return put_tile(TileKind::filter, filter_low_, filter);
}

}  // namespace cantle::store
