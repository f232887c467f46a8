#include "cmd/partc/archive/archive.h"

#include <algorithm>

namespace cantle::backup {
namespace {

// True if neither segment has changes or a new base.
bool is_idle(const Segment& last, const Cut& cut) {
  const auto unchanged = [](SegmentTable before, const SegmentTable& now) {
    before.cursor = now.cursor;
    return before.continues && before == now;
  };
  return std::all_of(cut.changes.begin(), cut.changes.end(), [](const auto& changes) { return changes.empty(); }) &&
         std::equal(last.tables.begin(), last.tables.end(), cut.segment.tables.begin(), cut.segment.tables.end(),
                    unchanged);
}

}  // namespace

uint64_t time_after(uint64_t previous_ms, uint64_t mark_ms) {
  constexpr uint64_t kClockMarginMs = 60000;
  const auto now_ms = std::max(mark_ms, base::SystemClock().wall_ms());
  return previous_ms > now_ms + kClockMarginMs ? mark_ms : std::max(mark_ms, previous_ms + 1);
}

uint64_t keep_since(uint64_t newest_ms, base::Duration keep) {
  const auto now_ms = std::min(newest_ms, base::SystemClock().wall_ms());
  return now_ms - std::min(now_ms, static_cast<uint64_t>(base::to_ms(keep)));
}

bool Archive::exists(const std::string& path) { return open(path).has_value(); }

base::Result<Archive> Archive::open(const std::string& path) {
  Archive archive(path);
  TRY_ASSIGN(archive.numbers_, list_numbered(path, kSegmentSuffix));
  if (archive.numbers_.empty())
    return base::fail(base::Code::not_found, "no archive in " + path + ": it has no segment");
  return archive;
}

base::Result<Archive> Archive::open_for_writing(const std::string& path) {
  Archive archive(path);
  TRY_ASSIGN(archive.lock_, lock_directory(path));
  if (Directory::open(path))
    return base::fail(base::Code::conflict, path + " holds backups of a single table; use another directory");
  TRY_ASSIGN(archive.numbers_, list_numbered(path, kSegmentSuffix));
  return archive;
}

base::Result<SegmentReader> Archive::segment(uint64_t number) const {
  const auto path = segment_path(number);
  if (!numbers_.contains(number)) return base::fail(base::Code::not_found, path + " is missing");
  TRY_ASSIGN(auto reader, open_segment(path));
  if (reader.segment().number != number)
    return base::fail(base::Code::corrupt, path + " was renamed; it must be " + segment_path(reader.segment().number));
  return reader;
}

base::Result<Archive::Base> Archive::base_of(const SegmentTable& table) const {
  TRY_ASSIGN(auto directory, Directory::open(table_path(table.name)));
  TRY_ASSIGN(auto manifest, directory.manifest(table.backup));
  if (manifest.id != table.base_id)
    return base::fail(base::Code::corrupt, directory.manifest_path(table.backup) + " belongs to another archive");
  return Base{std::move(directory), std::move(manifest)};
}

base::Status Archive::append(Cut& cut) {
  auto& next = cut.segment;
  if (const auto reader = segment(newest())) {
    const auto& last = reader->segment();
    next.previous_id = last.id;
    next.time_ms = time_after(last.time_ms, next.time_ms);
    if (is_idle(last, cut)) next = {last.format, last.number, last.id, last.previous_id, next.time_ms, next.tables};
  }
  TRY(write_segment(segment_path(next.number), cut));
  numbers_.insert(next.number);
  return base::ok();
}

base::Status Archive::prune(uint64_t time_ms) {
  uint64_t first_segment = newest();
  std::map<std::string, uint64_t> first_backup;
  bool needed = true;
  for (auto number = numbers_.rbegin(); number != numbers_.rend(); ++number) {
    const auto reader = segment(*number);
    if (!reader && needed) first_segment = std::min(first_segment, *number);
    if (!reader) continue;
    for (const auto& table : reader->segment().tables) {
      auto& first = first_backup.try_emplace(table.name, table.backup + 1).first->second;
      if (!needed) continue;
      first = std::min(first, table.backup);
      first_segment = std::min(first_segment, table.since);
    }
    needed = needed && reader->segment().time_ms > time_ms;
  }
  if (needed) return base::ok();
  for (const auto& [table, first] : first_backup)
    if (const auto directory = Directory::open(table_path(table))) TRY(directory->remove_below(first));
  while (*numbers_.begin() < first_segment) {
    TRY(remove_file(segment_path(*numbers_.begin())));
    numbers_.erase(numbers_.begin());
  }
  return base::ok();
}

}  // namespace cantle::backup
