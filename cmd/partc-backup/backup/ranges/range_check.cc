#include "cmd/partc-backup/backup/ranges/range_check.h"

#include <span>

#include "cmd/partc-backup/backup/logic/changed_keys.h"
#include "cmd/partc-backup/backup/meter.h"
#include "cmd/partc-backup/backup/ranges/range_reader.h"

namespace cantle::backup {
namespace {

base::Result<storage::Checksums> range_checksums(storage::Storage& folder, const Manifest& manifest,
                                                 std::span<const size_t> indexes) {
  storage::Names names;
  for (const auto index : indexes)
    for (const auto& file : manifest.ranges[index].files) names.push_back(range_file_name(file));
  return folder.checksums(names);
}

// `current` is from before the read, so a file that changes in between is read again by the next backup.
base::Status check_range(storage::Storage& folder, Manifest& manifest, size_t index,
                         const storage::Checksums& current) {
  bool unchanged = true;
  for (auto& file : manifest.ranges[index].files) {
    const auto found = current.find(range_file_name(file));
    const auto checksum = found == current.end() ? "" : found->second;
    unchanged = unchanged && !checksum.empty() && checksum == file.checksum;
    file.checksum = checksum;
  }
  return unchanged ? base::ok() : verify_range(folder, manifest, index);
}

}  // namespace

void forget_checksums(Manifest& manifest) {
  for (auto& range : manifest.ranges)
    for (auto& file : range.files) file.checksum.clear();
}

base::Result<std::vector<base::Error>> drop_damaged_ranges(const Directory& directory, Manifest& manifest,
                                                           const RereadTimes& times, bool progress) {
  std::vector<base::Error> damage;
  KeyIntervals lost;
  const auto drop = [&](size_t index, const base::Error& error) {
    auto& range = manifest.ranges[index];
    damage.push_back(error);
    lost.push_back({range.begin, range_end(manifest, index)});
    range = {.begin = range.begin};
  };
  for (size_t index = 0; index < manifest.ranges.size(); index++)
    if (const auto listed = directory.require_range(manifest.ranges[index]); !listed) drop(index, listed.error());

  std::vector<StoredRange> stored;
  for (const auto& range : manifest.ranges) stored.push_back({stored_bytes(range), range.read_ms});
  const size_t due = ranges_to_reread(stored, times).size();
  const auto oldest_first = ranges_to_reread(stored, {.now_ms = times.now_ms});
  TRY_ASSIGN(const auto checksums, range_checksums(*directory.folder(), manifest, std::span(oldest_first).first(due)));
  Meter meter(progress, "checked", 0, "earlier ranges");
  for (size_t i = 0; i < (damage.empty() ? due : oldest_first.size()); i++) {
    const size_t index = oldest_first[i];
    const auto read = check_range(*directory.folder(), manifest, index, checksums);
    if (!read && !is_damage(read.error())) return base::fail(read.error());
    if (read)
      manifest.ranges[index].read_ms = times.now_ms;
    else
      drop(index, read.error());
    meter.step();
  }
  manifest.unread = unite(std::move(lost), manifest.unread);
  return damage;
}

}  // namespace cantle::backup
