#include "lib/store/index/runs/run_format.h"

#include <algorithm>

#include "lib/common/base/compare.h"
#include "lib/store/index/row_checksum.h"

namespace cantle::store {
namespace {

constexpr std::string_view kTileExtent = "\xff\xff\xff\xff";  // never given to a replica
constexpr size_t kTilePrefixBytes = kTileExtent.size() + 1 + 8;
constexpr size_t kFilterBitsPerKey = 12, kFilterProbes = 8;  // 0.3% false matches

void append_u16(std::string& out, size_t n) {
  out += static_cast<char>(n >> 8);
  out += static_cast<char>(n);
}

// Lengths are clamped, so that no bytes can cause a read out of bounds.
size_t load_u16(std::string_view bytes, size_t at) {
  return at + 2 > bytes.size() ? 0 : size_t{static_cast<uint8_t>(bytes[at])} << 8 | static_cast<uint8_t>(bytes[at + 1]);
}
std::string_view slice(std::string_view bytes, size_t from, size_t count = std::string_view::npos) {
  return bytes.substr(std::min(from, bytes.size()), count);
}
// A length, that many bytes, and the rest.
KeyValue split_counted(std::string_view bytes) {
  const size_t length = load_u16(bytes, 0);
  return {slice(bytes, 2, length), slice(bytes, 2 + length)};
}

size_t filter_bit(const base::Hash128& key, size_t probe, size_t filter_bytes) {
  return ((key.low + probe * key.high) >> 32) * (8 * filter_bytes) >> 32;
}

}  // namespace

std::string tile_prefix(TileKind kind, uint64_t run) {
  std::string out(kTileExtent);
  out += static_cast<char>(kind);
  base::put_u64_be(out, run);
  return out;
}

std::string encode_tile(std::string_view tile_key, std::string_view low, std::string_view body) {
  std::string value, out;
  append_u16(value, low.size());
  checksum_row(Db::pieces, tile_key, value.append(low).append(body), out);
  return out;
}

size_t tile_overhead(std::string_view low) { return kRowChecksumBytes + 2 + low.size(); }

Tile decode_tile(const KeyValue& stored) {
  const auto high = slice(stored.key, kTilePrefixBytes);
  if (!value_intact(stored)) return {{}, high, {}, false};
  const auto [low, body] = split_counted(stored.value.substr(kRowChecksumBytes));
  return {low, high, body, true};
}

RunBlock::RunBlock(std::string_view body) : ends_(slice(body, 2, 2 * load_u16(body, 0))) {
  rows_ = slice(body, 2 + ends_.size());
}

KeyValue RunBlock::operator[](size_t i) const {
  const size_t begin = i == 0 ? 0 : load_u16(ends_, 2 * (i - 1));
  return split_counted(slice(rows_, begin, load_u16(ends_, 2 * i) - begin));
}

size_t RunBlock::lower_bound(std::string_view key) const {
  size_t low = 0;
  for (size_t high = size(); low < high;) {
    const size_t middle = (low + high) / 2;
    if (base::compare_bytes((*this)[middle].key, key) < 0)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

void RunBlockBuilder::add(const KeyValue& row) {
  append_u16(rows_, row.key.size());
  rows_.append(row.key).append(row.value);
  append_u16(ends_, rows_.size());
}

size_t RunBlockBuilder::bytes_with(const KeyValue& row) const {
  return 2 + ends_.size() + rows_.size() + 4 + row.key.size() + row.value.size();
}

std::string RunBlockBuilder::take() {
  std::string body;
  append_u16(body, ends_.size() / 2);
  body.append(ends_).append(rows_);
  ends_.clear();
  rows_.clear();
  return body;
}

std::string encode_filter(const std::vector<base::Hash128>& keys) {
  std::string filter(keys.size() * kFilterBitsPerKey / 8 + 1, '\0');
  for (const auto& key : keys)
    for (size_t probe = 0; probe < kFilterProbes; probe++) {
      const size_t bit = filter_bit(key, probe, filter.size());
      filter[bit / 8] = static_cast<char>(filter[bit / 8] | 1 << bit % 8);
    }
  return filter;
}

bool filter_matches(std::string_view filter, const base::Hash128& key) {
  for (size_t probe = 0; probe < kFilterProbes && !filter.empty(); probe++) {
    const size_t bit = filter_bit(key, probe, filter.size());
    if ((filter[bit / 8] >> bit % 8 & 1) == 0) return false;
  }
  return true;
}

}  // namespace cantle::store
