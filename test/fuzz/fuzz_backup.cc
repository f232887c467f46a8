// Backup manifests, data files, segments, mirror states and times. The input is also given valid checksums, so that it
// reaches the parsers.
#include <cstdint>

#include "cmd/partc-backup/backup/manifest.h"
#include "cmd/partc-backup/backup/segment.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/mirror/state.h"
#include "cmd/partc-backup/storage/location.h"
#include "cmd/partc-backup/storage/rclone_log.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/control/changes/chain.h"

namespace {

using namespace cantle;

void read_data(const std::string& bytes, backup::DataSummary summary) {
  const backup::DataReader file(
      "input", [&](uint64_t at, size_t size) { return bytes.substr(at, size); }, summary);
  auto chain = backup::ChainReader::open({file, file});
  if (!chain) return;
  std::string last;
  (void)chain->for_each([&](const backup::Record& record) {
    CHECK(record.key > last && record.key.size() <= model::kRoutingKeyMax && record.value.has_value());
    last = record.key;
    return base::ok();
  });
}

void read_segment(const std::string& bytes) {
  const auto reader = backup::SegmentReader::open(
      "input", [&](uint64_t at, size_t size) { return bytes.substr(at, size); }, bytes.size());
  if (!reader) return;
  for (const auto& table : reader->segment().tables)
    (void)reader->for_each_change(table, [](const backup::Record&) { return base::ok(); });
}

// The input follows a valid manifest of format 2, and so replaces its last lines.
void read_ranges(const std::string& input) {
  backup::Manifest valid;
  valid.number = valid.range_mib = 9;
  valid.table.name = "t";
  valid.ranges.emplace_back();
  const auto text = manifest_text(valid);
  CHECK(backup::parse_manifest(text).has_value());
  for (const char* key : {"ranges: ,0 ", "unread: "})
    if (const auto manifest = backup::parse_manifest(backup::with_checksum(text + key + input)))
      CHECK(backup::parse_manifest(manifest_text(*manifest)) == manifest);
}

std::string as_trailer(std::string description) {
  const auto crc = base::crc32c(description);
  base::put_u32_be(description, static_cast<uint32_t>(description.size()));
  base::put_u32_be(description, crc);
  return description + "CNTLSEG\n";
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  (void)backup::parse_manifest(input);
  if (const auto manifest = backup::parse_manifest(backup::with_checksum(input)))
    CHECK(backup::parse_manifest(manifest_text(*manifest)) == manifest);
  read_ranges(input);
  read_data(input, {size, 0});
  backup::DataSummary summary;
  const auto block = backup::pack_block(input, summary);
  read_data(block, summary);
  read_segment(input);
  read_segment(as_trailer(input));
  read_segment(block +
               segment_trailer(backup::Segment{.tables = {{.name = "t", .bytes = summary.bytes, .crc = summary.crc}}}));
  if (const auto state = mirror::parse_state(backup::with_checksum(input)))
    CHECK(mirror::parse_state(state_text(*state)) == state);
  if (const auto time = backup::parse_time(input, UINT32_MAX))
    CHECK(backup::parse_time(backup::instant_text(*time), 0) == time);
  CHECK(storage::rclone_message(input).find('\n') == std::string::npos);
  if (const auto location = storage::parse_location("rclone:" + input))
    CHECK(location->remote && location->path.find_first_of(",=") > location->path.find(':'));
  return 0;
}
