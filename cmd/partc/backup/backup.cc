#include "cmd/partc/archive/archive.h"
#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/table_backup.h"
#include "cmd/partc/backup/time_text.h"
#include "lib/client/rebalancer.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"
#include "lib/model/restore_marker.h"

namespace cantle::backup {
namespace {

using TableBackups = std::map<std::string, std::unique_ptr<TableBackup>>;

const char* kind_of(const Manifest& manifest) { return manifest.base == 0 ? "full" : "incremental"; }

daemon::Cell instant_cell(const Manifest& manifest) {
  return manifest.instant_ms != 0 ? daemon::Cell(instant_text(manifest.instant_ms)) : daemon::Missing{};
}

base::Result<int> verify_directory(partc::Tool& tool, const std::string& path, bool progress) {
  if (Archive::exists(path)) return list_archive(tool, path, true);
  TRY_ASSIGN(const auto directory, Directory::open(path));
  daemon::Printer out(tool.flags().format,
                      {"backup", "table", "kind", "started", "records", "bytes", "state", "instant"});
  bool intact = true;
  for (const auto number : directory.backups()) {
    const auto m = directory.manifest(number);
    const auto status = m.and_then([&](const Manifest& found) { return verify_backup(directory, found, progress); });
    if (!status) {
      tool.report(status.error().code, "backup " + std::to_string(number) + ": " + status.error().text);
      intact = false;
    }
    const daemon::Missing none;
    if (m)
      out.row({number, m->table.name, kind_of(*m), utc_text(m->started_ms), m->records, m->data.bytes,
               status ? "ok" : "unusable", instant_cell(*m)});
    else
      out.row({number, none, none, none, none, none, "unusable", none});
  }
  return intact ? daemon::kExitDone : daemon::kExitFindings;
}

base::Result<model::Level> backup_level(const BackupFlags& flags, const model::Metadata& map) {
  TRY_ASSIGN(const auto level, partc::parse_level(flags.level));
  if (level != model::Level::unspecified && map.replication == model::Replication::quorum && !flags.all)
    return base::fail(base::Code::usage, "--level is for push tables; a quorum table is read from its leaders");
  if (!model::is_push_level(level)) return base::fail(base::Code::usage, "--level must be one, majority or all");
  return level;
}

base::Result<std::vector<client::MapPtr>> choose_tables(partc::Tool& tool, const BackupFlags& flags) {
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  if (!flags.all) return cluster.map(flags.table).map([](const auto& map) { return std::vector{map}; });
  TRY_ASSIGN(auto maps, cluster.maps());
  std::erase_if(maps, [&](const auto& map) {
    if (!map->options.contains(model::kRestoringOption)) return false;
    tool.report(base::Code::conflict, "warning: skipping table " + map->name + ", whose restore is incomplete");
    return true;
  });
  return maps;
}

// 0 if the directory has no readable instant.
uint64_t newest_instant(const std::string& path) {
  if (const auto archive = Archive::open(path)) {
    const auto last = archive->segment(archive->newest());
    return last ? last->segment().time_ms : 0;
  }
  const auto directory = Directory::open(path);
  if (!directory || directory->backups().empty()) return 0;
  const auto last = directory->manifest(*directory->backups().rbegin());
  return last ? last->instant_ms : 0;
}

// Scans the tables, and brings the quorum tables to one instant. The result lists only those.
base::Result<Cut> read_tables(partc::Tool& tool, const std::vector<client::MapPtr>& maps, TableBackups& backups,
                              Capture& capture, uint64_t previous_ms, base::Duration timeout) {
  std::vector<std::string> names;
  for (const auto& map : maps) names.push_back(map->name);
  std::set<std::string> scanned;
  const auto scan = [&](const client::MapPtr& map) {
    scanned.insert(map->name);
    return backups.at(map->name)->scan(tool);
  };
  auto marked = capture.read_all(tool, names, timeout, scan);
  // Marks need new servers, and watches an upgraded cluster.
  if (!marked && marked.error().code == base::Code::invalid) {
    for (const auto& map : maps)
      if (!scanned.contains(map->name)) TRY(scan(map));
    tool.report(base::Code::invalid,
                "warning: each partition was read at its own instant; upgrade all servers, then run zkctl upgrade");
    marked = Cut{{.time_ms = tool.loop().wall_ms()}, {}, tool.loop().refresh_now()};
  }
  TRY_ASSIGN(auto cut, std::move(marked));
  cut.segment.time_ms = time_after(previous_ms, cut.segment.time_ms);
  for (size_t i = 0; i < cut.changes.size(); i++)
    TRY(backups.at(cut.segment.tables[i].name)->roll_forward(cut.changes[i], cut.segment.time_ms));
  return cut;
}

// Records which backups belong together.
base::Status append_set(Archive& archive, const TableBackups& backups, const Segment& marked) {
  Cut set{{.number = archive.newest() + 1, .id = base::SystemRandom().u64(), .time_ms = marked.time_ms}, {}};
  for (const auto& [name, backup] : backups) {
    const auto& m = backup->manifest();
    const auto* position = marked.find(name);
    set.segment.tables.push_back({name, m.table.table, m.table.options, m.number, m.id, set.segment.number, false,
                                  position != nullptr ? position->cursor : ""});
  }
  return archive.append(set);
}

void report_backups(partc::Tool& tool, const TableBackups& backups, bool as_list) {
  const std::vector<std::string> columns{"backup",  "table", "kind",       "records", "puts",
                                         "deletes", "bytes", "consistent", "instant"};
  std::optional<daemon::Printer> list;
  if (as_list) list.emplace(tool.flags().format, columns);
  for (const auto& [name, backup] : backups) {
    const auto& m = backup->manifest();
    const std::vector<daemon::Cell> cells{m.number,  name,         kind_of(m),        m.records,      m.puts,
                                          m.deletes, m.data.bytes, m.instant_ms != 0, instant_cell(m)};
    std::vector<std::pair<std::string, daemon::Cell>> members;
    for (size_t i = 0; i < cells.size(); i++) members.emplace_back(columns[i], cells[i]);
    list ? list->row(cells) : daemon::print_object(tool.flags().format, members);
  }
}

base::Status take_backup(partc::Tool& tool, const BackupFlags& flags, partc::Job& job) {
  const auto& path = flags.all ? flags.table : flags.directory;
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto keep, flags.keep.empty() ? base::Duration{} : daemon::parse_duration(flags.keep));
  TRY_ASSIGN(auto* client, tool.client());
  TRY_ASSIGN(const auto maps, choose_tables(tool, flags));
  std::optional<Archive> archive;
  if (flags.all) {
    TRY_ASSIGN(archive, Archive::open_for_writing(path));
  } else if (Archive::exists(path)) {
    return base::fail(base::Code::conflict, path + " holds an archive of several tables; use another directory");
  }
  TableBackups backups;
  std::optional<Capture> capture(std::in_place, *client, path);
  for (const auto& map : maps) {
    TRY_ASSIGN(const auto level, backup_level(flags, *map));
    TRY_ASSIGN(backups[map->name],
               TableBackup::open(map, archive ? archive->table_path(map->name) : path,
                                 {.full = flags.full, .progress = flags.progress, .level = level, .timeout = timeout}));
  }
  TRY_ASSIGN(const auto cut, read_tables(tool, maps, backups, *capture, newest_instant(path), timeout));
  capture.reset();
  for (const auto& [name, backup] : backups) {
    if (flags.verify) TRY(backup->verify());
    TRY(backup->commit());
  }
  if (archive) TRY(append_set(*archive, backups, cut.segment));
  report_backups(tool, backups, flags.all);
  job.reached(cut.segment.time_ms, tool.loop().refresh_now() - cut.taken);
  if (!archive || flags.keep.empty()) return base::ok();
  return archive->prune(keep_since(cut.segment.time_ms, keep));
}

}  // namespace

base::Result<int> run_backup(partc::Tool& tool, const BackupFlags& flags) {
  if (flags.directory.empty() && !flags.all && flags.verify && !flags.full && flags.level.empty())
    return verify_directory(tool, flags.table, flags.progress);
  if (flags.directory.empty() != flags.all)
    return base::fail(base::Code::usage,
                      "use partc backup TABLE DIR, partc backup --all DIR, or partc backup --verify DIR");
  TRY_ASSIGN(auto job, partc::Job::open(flags.job, "backup"));
  TRY(tool.require_coordination("backup"));
  const auto status = take_backup(tool, flags, job);
  job.set_problem(status ? "" : status.error().text);
  job.report(tool);
  TRY(status);
  return daemon::kExitDone;
}

}  // namespace cantle::backup
