#include "cmd/partc/backup/restore_source.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "cmd/partc/archive/archive.h"
#include "cmd/partc/backup/time_text.h"
#include "lib/base/printable.h"
#include "lib/client/marker.h"
#include "lib/daemon/duration.h"
#include "lib/model/key_mapping.h"
#include "lib/route/group.h"

namespace cantle::backup {
namespace {

using Sources = std::vector<RestoreSource>;

// Instants carry the cluster's time, so a relative time must not count from this host's clock.
base::Result<uint64_t> resolve_time(partc::Tool& tool, const RestoreFlags& flags) {
  const auto& text = *flags.at;
  TRY_ASSIGN(const auto time_ms, parse_time(text, base::SystemClock().wall_ms()));
  if (!is_relative_time(text)) return time_ms;
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY(tool.require_coordination("restore"));
  TRY_ASSIGN(auto* client, tool.client());
  TRY_ASSIGN(const auto now, client::Marker(*client).take({}, timeout));
  return parse_time(text, now.time_ms);
}

base::Result<Manifest> choose_backup(partc::Tool& tool, const Directory& directory, const RestoreFlags& flags,
                                     std::optional<uint64_t> at_ms) {
  if (flags.number != 0) return directory.manifest(flags.number);
  for (auto number = directory.backups().rbegin(); number != directory.backups().rend(); ++number) {
    TRY_ASSIGN(auto manifest, directory.manifest(*number));
    if (!at_ms && directory.highest_number() > manifest.number)
      tool.report(base::Code::not_found, "warning: backup " + std::to_string(directory.highest_number()) +
                                             " has no manifest; restoring backup " + std::to_string(manifest.number));
    if (!at_ms || (manifest.instant_ms != 0 && manifest.instant_ms <= *at_ms)) return manifest;
  }
  return base::fail(base::Code::not_found, "no backup in " + flags.directory + " has an instant at or before " +
                                               instant_text(at_ms.value_or(0)) +
                                               "; list them with partc backup --verify, and pass --backup");
}

// The last segment at or before the time that has all requested tables.
base::Result<Segment> choose_segment(partc::Tool& tool, const Archive& archive, const RestoreFlags& flags,
                                     std::optional<uint64_t> at_ms) {
  std::optional<base::Error> unreadable;  // a segment that may be the right one
  std::optional<Segment> later;
  for (auto it = archive.numbers().rbegin(); it != archive.numbers().rend(); ++it) {
    if (it != archive.numbers().rbegin() && !archive.numbers().contains(*it + 1))
      unreadable = archive.segment(*it + 1).error();
    const auto reader = archive.segment(*it);
    if (!reader) unreadable = reader.error();
    if (!reader) continue;
    const auto& segment = reader->segment();
    const auto has = [&](const std::string& name) { return segment.find(name) != nullptr; };
    if (segment.time_ms > at_ms.value_or(UINT64_MAX)) unreadable.reset();
    if (segment.time_ms > at_ms.value_or(UINT64_MAX) || segment.tables.empty() ||
        !std::all_of(flags.tables.begin(), flags.tables.end(), has)) {
      later = segment;
      continue;
    }
    if (unreadable && segment.time_ms != at_ms)
      return base::fail(unreadable->code, unreadable->text + "; nothing was restored; the instant before it is --at " +
                                              instant_text(segment.time_ms));
    for (const auto& table : segment.tables) {
      const auto* next = later ? later->find(table.name) : nullptr;
      const bool wanted = flags.tables.empty() || std::count(flags.tables.begin(), flags.tables.end(), table.name) != 0;
      if (wanted && (later || at_ms) && segment.time_ms != at_ms && (next == nullptr || !next->continues))
        tool.report(base::Code::not_found, "warning: the archive has no changes of table " + table.name +
                                               " right after " + instant_text(segment.time_ms));
    }
    return segment;
  }
  if (unreadable) return base::fail(*unreadable);
  return base::fail(base::Code::not_found, archive.path() + " has no instant" +
                                               (at_ms ? " at or before " + instant_text(*at_ms) : "") +
                                               (flags.tables.empty() ? "" : " with these tables") +
                                               "; list the restorable times with partc archive --list");
}

base::Result<std::vector<DataReader>> read_changes(const Archive& archive, const Segment& last,
                                                   const SegmentTable& table, const RestoreSource& source) {
  const char* scratch = std::getenv("TMPDIR");
  ChangeSet changes(scratch != nullptr && *scratch != '\0' ? scratch : "/var/tmp");
  const auto& mapping = model::key_mapping(source.manifest.table);
  if (table.since < *archive.numbers().begin())
    return base::fail(base::Code::not_found,
                      archive.segment_path(table.since) + " was pruned or is missing; see partc archive --list");
  uint64_t previous_id = 0;
  for (auto number = table.since; number <= last.number; number++) {
    TRY_ASSIGN(const auto reader, archive.segment(number));
    const auto* entry = reader.segment().find(table.name);
    if (entry == nullptr || entry->uuid != table.uuid ||
        (number > table.since && reader.segment().previous_id != previous_id))
      return base::fail(base::Code::corrupt, archive.segment_path(number) + " does not continue the segment before it");
    previous_id = reader.segment().id;
    TRY(reader.for_each_change(*entry, [&](const Record& record) {
      return mapping.user_key(record.key).starts_with(source.prefix) ? changes.add(record) : base::ok();
    }));
  }
  return changes.files();
}

void warn_of_other_tables(partc::Tool& tool, const Archive& archive, const Segment& segment) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(archive.path(), error), end; !error && it != end; it.increment(error))
    if (const auto name = it->path().filename().string();
        model::validate_table_name(name) && segment.find(name) == nullptr && Directory::open(archive.table_path(name)))
      tool.report(base::Code::not_found, "warning: table " + name + " did not exist or was not yet copied at " +
                                             instant_text(segment.time_ms) + "; restore it with --table");
}

base::Result<Sources> open_archive(partc::Tool& tool, const RestoreFlags& flags, std::optional<uint64_t> at_ms,
                                   const std::string& prefix) {
  if (flags.number != 0)
    return base::fail(base::Code::usage, "--backup is for the directory of one table; use --at with an archive");
  TRY_ASSIGN(const auto archive, Archive::open(flags.directory));
  TRY_ASSIGN(const auto segment, choose_segment(tool, archive, flags, at_ms));
  if (flags.tables.empty()) warn_of_other_tables(tool, archive, segment);
  auto tables = segment.tables;
  std::erase_if(tables, [&](const SegmentTable& table) {
    return !flags.tables.empty() && std::count(flags.tables.begin(), flags.tables.end(), table.name) == 0;
  });
  if (tables.size() > 1 && !flags.table.empty())
    return base::fail(base::Code::usage, "--as needs one table, and the archive has " + std::to_string(tables.size()) +
                                             "; choose one with --table");
  // The primary of a group gives the others their layout.
  std::sort(tables.begin(), tables.end(), [](const auto& a, const auto& b) {
    return route::group_member(a.name, a.options) < route::group_member(b.name, b.options);
  });
  Sources sources;
  for (const auto& table : tables) {
    const auto status = archive.base_of(table).and_then([&](Archive::Base base) -> base::Status {
      base.manifest.table.options = table.options;
      RestoreSource source{std::move(base.directory), std::move(base.manifest), {}, segment.time_ms, prefix};
      TRY_ASSIGN(source.changes, read_changes(archive, segment, table, source));
      sources.push_back(std::move(source));
      return base::ok();
    });
    if (!status) return base::fail(status.error().code, status.error().text + "; nothing was restored");
  }
  return sources;
}

}  // namespace

base::Status RestoreSource::for_each(const RecordSink& sink) const {
  const auto& mapping = model::key_mapping(manifest.table);
  const auto select = [&](const Record& record) {
    return mapping.user_key(record.key).starts_with(prefix) ? sink(record) : base::ok();
  };
  if (changes.empty()) return directory.verify(manifest, select);
  TRY_ASSIGN(auto chain, directory.read(manifest, changes));
  return chain.for_each(select);
}

base::Result<Sources> open_sources(partc::Tool& tool, const RestoreFlags& flags) {
  std::optional<uint64_t> at_ms;
  if (flags.at) {
    TRY_ASSIGN(at_ms, resolve_time(tool, flags));
  }
  TRY_ASSIGN(const auto prefix, partc::parse_key(flags.prefix.value_or(""), flags));
  if (flags.prefix && prefix.empty())
    return base::fail(base::Code::usage, "--prefix is empty; omit it to restore all records");
  if (Archive::exists(flags.directory)) return open_archive(tool, flags, at_ms, prefix);
  TRY_ASSIGN(auto directory, Directory::open(flags.directory));
  TRY_ASSIGN(auto manifest, choose_backup(tool, directory, flags, at_ms));
  for (const auto& table : flags.tables)
    if (table != manifest.table.name)
      return base::fail(base::Code::not_found,
                        flags.directory + " holds table " + manifest.table.name + ", not " + base::excerpt(table));
  const auto instant_ms = manifest.instant_ms;
  return Sources{{std::move(directory), std::move(manifest), {}, instant_ms, prefix}};
}

}  // namespace cantle::backup
