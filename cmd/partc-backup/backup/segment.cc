#include "cmd/partc-backup/backup/segment.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/wire/codec.h"

namespace cantle::backup {
namespace {

constexpr std::string_view kSegmentMagic = "CNTLSEG\n";
constexpr size_t kSegmentEndBytes = 16;
constexpr size_t kDescriptionBytesMax = size_t{32} << 20;

base::Status check_segment(const Segment& segment, uint64_t data_bytes) {
  if (segment.format != kSegmentFormat)
    return base::fail(base::newer_format("the segment", segment.format, kSegmentFormat));
  for (const auto& table : segment.tables) {
    TRY(model::validate_table_name(table.name));
    for (const auto& [name, value] : table.options)
      if (const auto known = model::validate_option(name, value); !known)
        return base::fail(base::Code::identity, known.error().text + "; use a newer partc");
    if (table.bytes > data_bytes) return base::fail(base::Code::corrupt, "changes are missing");
    if (table.since > segment.number) return base::fail(base::Code::corrupt, "a base is newer than the segment");
    data_bytes -= table.bytes;
  }
  return data_bytes == 0 ? base::ok() : base::fail(base::Code::corrupt, "it has extra bytes");
}

}  // namespace

const SegmentTable* Segment::find(std::string_view name) const {
  const auto found = std::find_if(tables.begin(), tables.end(), [&](const auto& table) { return table.name == name; });
  return found == tables.end() ? nullptr : &*found;
}

std::string segment_trailer(const Segment& segment) {
  auto bytes = wire::encode(segment);
  const auto crc = base::crc32c(bytes);
  base::put_u32_be(bytes, static_cast<uint32_t>(bytes.size()));
  base::put_u32_be(bytes, crc);
  return bytes.append(kSegmentMagic);
}

base::Result<SegmentReader> SegmentReader::open(std::string name, DataReader::ReadAt read, uint64_t size) {
  const auto damaged = [&](const char* what) { return base::fail(base::Code::corrupt, name + " is damaged: " + what); };
  if (size < kSegmentEndBytes) return damaged("it is truncated");
  size -= kSegmentEndBytes;
  TRY_ASSIGN(const auto end, read(size, kSegmentEndBytes));
  if (end.size() < kSegmentEndBytes || !end.ends_with(kSegmentMagic))
    return damaged("it is truncated, or was copied in text mode");
  const size_t length = base::get_u32_be(end.data());
  if (length > std::min(size, kDescriptionBytesMax)) return damaged("invalid trailer");
  TRY_ASSIGN(const auto description, read(size - length, length));
  if (base::crc32c(description) != base::get_u32_be(&end[4])) return damaged("checksum mismatch");
  auto segment = wire::decode<Segment>(description);
  if (!segment) return damaged("invalid trailer");
  if (auto valid = check_segment(*segment, size - length); !valid)
    return base::fail(std::move(valid).error().wrap(name));
  SegmentReader reader;
  reader.name_ = std::move(name);
  reader.read_ = std::move(read);
  reader.segment_ = std::move(*segment);
  return reader;
}

base::Status SegmentReader::for_each_change(const SegmentTable& table, const RecordSink& sink) const {
  uint64_t start = 0;
  for (const auto* before = segment_.tables.data(); before != &table; before++) start += before->bytes;
  const auto section = [&](uint64_t offset, size_t size) {
    return read_(start + offset, std::min(size, table.bytes - std::min(offset, table.bytes)));
  };
  DataReader changes(name_ + " (table " + table.name + ")", section, {table.bytes, table.crc});
  for (;;) {
    TRY(changes.next());
    if (changes.record() == nullptr) return base::ok();
    TRY(sink(*changes.record()));
  }
}

}  // namespace cantle::backup
