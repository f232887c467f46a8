#include "lib/store/index/row_checksum.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/wire/codec.h"
#include "lib/store/disk/format_field.h"

namespace cantle::store {
namespace {

uint32_t key_checksum(Db db, std::string_view key) { return base::crc32c(key, static_cast<uint32_t>(db) + 1); }

}  // namespace

void checksum_row(Db db, std::string_view key, std::string_view value, std::string& out) {
  const uint32_t of_key = key_checksum(db, key);
  out.clear();
  base::put_u64_be(out, uint64_t{of_key} << 32 | base::crc32c(value, of_key));
  out += value;
}

bool key_intact(Db db, const KeyValue& stored) {
  return stored.value.size() >= kRowChecksumBytes &&
         base::get_u32_be(stored.value.data()) == key_checksum(db, stored.key);
}

bool value_intact(const KeyValue& stored) {
  const uint64_t both = base::get_u64_be(stored.value.data());
  return static_cast<uint32_t>(both) ==
         base::crc32c(stored.value.substr(kRowChecksumBytes), static_cast<uint32_t>(both >> 32));
}

std::string encode_index_header(const IndexHeader& header) {
  const auto body = wire::encode(header);
  std::string out;
  base::put_u32_be(out, base::crc32c(body));
  return out + body;
}

base::Result<IndexHeader> decode_index_header(std::string_view bytes) {
  if (bytes.size() < 4 || base::get_u32_be(bytes.data()) != base::crc32c(bytes.substr(4)))
    return base::fail(base::Code::corrupt, "index: state row: wrong checksum");
  TRY(check_format_field(bytes.substr(4), "the index", IndexHeader::kWithCompression));
  auto header = wire::decode<IndexHeader>(bytes.substr(4));
  if (!header) return base::fail(base::Code::corrupt, "index: state row: " + header.error().text);
  return header;
}

void add_range(std::vector<model::Interval>& ranges, const model::Interval& range) {
  const auto covers = [&](const model::Interval& other) { return other.contains(range); };
  if (range.empty() || std::any_of(ranges.begin(), ranges.end(), covers)) return;
  remove_range(ranges, range);
  ranges.insert(std::upper_bound(ranges.begin(), ranges.end(), range), range);
}

void remove_range(std::vector<model::Interval>& ranges, const model::Interval& range) {
  std::vector<model::Interval> rest;
  for (auto& other : ranges) {
    if (other.intersect(range).empty()) {
      rest.push_back(std::move(other));
      continue;
    }
    if (other.begin < range.begin) rest.push_back({other.begin, range.begin});
    if (!range.end.empty() && other.contains(range.end)) rest.push_back({range.end, other.end});
  }
  ranges = std::move(rest);
}

}  // namespace cantle::store
