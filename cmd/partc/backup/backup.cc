#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>

#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/directory.h"
#include "cmd/partc/backup/meter.h"
#include "cmd/partc/backup/table_reader.h"
#include "lib/daemon/duration.h"
#include "lib/daemon/output_file.h"
#include "lib/model/default_levels.h"

namespace cantle::backup {
namespace {

const char* kind_of(const Manifest& manifest) { return manifest.base == 0 ? "full" : "incremental"; }

std::string utc_text(uint64_t ms) {
  const auto seconds = static_cast<time_t>(ms / 1000);
  tm parts{};
  ::gmtime_r(&seconds, &parts);
  char text[40];
  return {text, std::strftime(text, sizeof text, "%FT%TZ", &parts)};
}

base::Status verify_backup(const Directory& directory, const Manifest& manifest, bool progress) {
  Meter meter(progress, "checked", manifest.records);
  return directory.verify(manifest, [&](const Record&) {
    meter.count();
    return base::ok();
  });
}

base::Result<int> verify_directory(partc::Tool& tool, const std::string& path, bool progress) {
  TRY_ASSIGN(const auto directory, Directory::open(path));
  daemon::Printer out(tool.flags().format, {"backup", "table", "kind", "started", "records", "bytes", "state"});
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
               status ? "ok" : "unusable"});
    else
      out.row({number, none, none, none, none, none, "unusable"});
  }
  return intact ? daemon::kExitDone : daemon::kExitFindings;
}

base::Result<model::Level> backup_level(const BackupFlags& flags, const model::Metadata& map) {
  TRY_ASSIGN(const auto level, partc::parse_level(flags.level));
  if (level == model::Level::unspecified)
    return model::default_write_level(map) == model::Level::one ? model::Level::all : model::Level::majority;
  if (map.replication == model::Replication::quorum)
    return base::fail(base::Code::usage, "--level is for push tables; a quorum table is read from its leaders");
  if (!model::is_push_level(level)) return base::fail(base::Code::usage, "--level must be one, majority or all");
  return level;
}

// Returns the chain that the new backup extends, or an empty one for a full backup.
base::Result<ChainReader> choose_base(const Directory& directory, const BackupFlags& flags, Manifest& manifest) {
  if (directory.newest() == 0) return ChainReader();
  const auto last = directory.manifest(directory.newest());
  if (last && last->table.name != manifest.table.name)
    return base::fail(base::Code::conflict, flags.directory + " holds backups of table " + last->table.name +
                                                "; use one directory per table");
  if (flags.full || (last && last->table.table != manifest.table.table)) return ChainReader();
  const auto intact = last.and_then([&](const Manifest& m) { return verify_backup(directory, m, flags.progress); });
  if (!intact)
    return base::fail(intact.error().code, intact.error().text + "; pass --full to take an independent backup");
  TRY_ASSIGN(auto chain, directory.read(*last));
  if (chain.length() == kChainMax) return ChainReader();
  manifest.base = last->number;
  manifest.base_id = last->id;
  return chain;
}

DataWriter::WriteAt file_writer(int fd, const std::string& path) {
  return [fd, path](uint64_t offset, std::string_view bytes) -> base::Status {
    for (size_t done = 0; done < bytes.size();) {
      const auto n = ::pwrite(fd, &bytes[done], bytes.size() - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno != EINTR) return base::fail(base::errno_error("cannot write " + path, errno));
      if (n > 0) done += static_cast<size_t>(n);
    }
    return base::ok();
  };
}

// As in a data directory. The manifest has keys too: the partition boundaries.
constexpr unsigned kBackupFileMode = 0640;

base::Status write_data(TableReader& table, ChainReader previous, const std::string& path, bool progress,
                        Manifest& manifest) {
  TRY_ASSIGN(const auto file, daemon::OutputFile::open(path, kBackupFileMode));
  ChainWriter writer(std::move(previous), DataWriter(file_writer(file->fd(), path)));
  Meter meter(progress, "read", 0);
  const auto add = [&](const Record& record) {
    meter.count();
    return writer.add(record);
  };
  while (!table.done()) {
    const auto checkpoint = writer;
    TRY(table.read_partition(add, [&] {
      writer = checkpoint;
      meter.rewind(writer.records());
    }));
  }
  TRY(writer.finish(manifest));
  manifest.consistent = table.consistent();
  if (::ftruncate(file->fd(), static_cast<off_t>(manifest.data.bytes)) != 0)
    return base::fail(base::errno_error("cannot write " + path, errno));
  TRY(file->commit());
  ::posix_fadvise(file->fd(), 0, 0, POSIX_FADV_DONTNEED);  // makes --verify read from the disk
  return base::ok();
}

void report_backup(partc::Tool& tool, const TableReader& table, const Manifest& m) {
  for (const auto& server : table.skipped_servers())
    tool.report(base::Code::unavailable,
                "warning: server " + server.name +
                    " could not be read; writes that reached no other replica are not in the backup");
  if (!m.consistent)
    tool.report(base::Code::invalid,
                "warning: a server is too old for snapshots of push tables; a batch written during the backup may be "
                "incomplete");
  daemon::print_object(tool.flags().format, {{"backup", m.number},
                                             {"table", m.table.name},
                                             {"kind", kind_of(m)},
                                             {"records", m.records},
                                             {"puts", m.puts},
                                             {"deletes", m.deletes},
                                             {"bytes", m.data.bytes},
                                             {"consistent", m.consistent}});
}

}  // namespace

base::Result<int> run_backup(partc::Tool& tool, const BackupFlags& flags) {
  if (flags.directory.empty()) {
    if (flags.verify && !flags.full && flags.level.empty()) return verify_directory(tool, flags.table, flags.progress);
    return base::fail(base::Code::usage, "use partc backup TABLE DIR, or partc backup --verify DIR");
  }
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY(tool.require_coordination("backup"));
  TRY_ASSIGN(auto* client, tool.client());
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  TRY_ASSIGN(const auto map, cluster.map(flags.table));
  TRY_ASSIGN(const auto level, backup_level(flags, *map));
  TRY_ASSIGN(const auto directory, Directory::open_for_writing(flags.directory));

  Manifest manifest;
  base::SystemRandom random;
  manifest.number = directory.highest_number() + 1;
  manifest.id = model::Id128<Manifest>::draw(random).view();
  manifest.started_ms = base::SystemClock().wall_ms();
  describe_table(*map, manifest);
  TRY_ASSIGN(auto previous, choose_base(directory, flags, manifest));
  TableReader table(*client, cluster, map, level, timeout);
  TRY(write_data(table, std::move(previous), directory.data_path(manifest.number), flags.progress, manifest));
  if (flags.verify) TRY(verify_backup(directory, manifest, flags.progress));
  TRY(daemon::replace_file(directory.manifest_path(manifest.number), manifest_text(manifest), kBackupFileMode));
  report_backup(tool, table, manifest);
  return daemon::kExitDone;
}

}  // namespace cantle::backup
