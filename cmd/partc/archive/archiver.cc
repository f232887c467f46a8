// partc archive.
#include "cmd/partc/archive/archive.h"
#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/follower.h"
#include "cmd/partc/backup/table_backup.h"
#include "cmd/partc/backup/time_text.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"

namespace cantle::backup {
namespace {

constexpr base::Duration kPruneEvery = std::chrono::hours(1);

struct ArchiveTimes {
  base::Duration interval{}, backup_every{}, keep{}, timeout{};
};

class Archiver final : public Destination {
 public:
  Archiver(partc::Tool& tool, Archive& archive, const ArchiveTimes& times)
      : tool_(tool), archive_(archive), times_(times) {}

  uint64_t next_number() const override { return archive_.newest() + 1; }

  bool needs_copy(const model::Metadata&, const SegmentTable* entry) override {
    if (entry == nullptr) return true;
    const auto found = archive_.base_of(*entry);
    if (!found) return true;
    // A wrong clock can leave a start time far in the future, so the distance counts in both directions.
    const auto now_ms = base::SystemClock().wall_ms(), started_ms = found->manifest.started_ms;
    const auto apart_ms = std::max(now_ms, started_ms) - std::min(now_ms, started_ms);
    return apart_ms >= static_cast<uint64_t>(base::to_ms(times_.backup_every));
  }

  base::Result<SegmentTable> copy(const client::MapPtr& map, const Tick& tick) override {
    TableBackup::Options options{.versions = true, .timeout = times_.timeout, .tick = tick};
    auto backup = TableBackup::open(map, archive_.table_path(map->name), options);
    if (!backup && (backup.error().code == base::Code::corrupt || backup.error().code == base::Code::not_found)) {
      tool_.report(backup.error().code, "warning: the last backup of " + map->name + " is damaged; taking a full one");
      options.full = true;
      backup = TableBackup::open(map, archive_.table_path(map->name), options);
    }
    if (!backup) return base::fail(backup.error());
    copying_ = true;
    const auto scanned = (*backup)->scan(tool_).and_then([&](auto) { return (*backup)->commit(); });
    copying_ = false;
    TRY(scanned);
    return SegmentTable{.backup = (*backup)->manifest().number, .base_id = (*backup)->manifest().id};
  }

  // Pruning comes first, so that it can free a full disk. A backup in progress may build on the oldest files.
  base::Status store(Cut& cut) override {
    if (const auto now = tool_.loop().refresh_now(); now >= prune_at_ && !copying_ && archive_.newest() != 0) {
      prune_at_ = now + std::min(kPruneEvery, times_.keep / 4);
      if (const auto pruned = archive_.prune(keep_since(cut.segment.time_ms, times_.keep)); !pruned)
        tool_.report(pruned.error().code, "warning: cannot prune: " + pruned.error().text);
    }
    return archive_.append(cut);
  }

 private:
  partc::Tool& tool_;
  Archive& archive_;
  ArchiveTimes times_;
  base::Instant prune_at_{};
  bool copying_ = false;
};

base::Result<ArchiveTimes> archive_times(const ArchiveFlags& flags) {
  ArchiveTimes times;
  TRY_ASSIGN(times.interval, parse_interval(flags.interval));
  TRY_ASSIGN(times.backup_every, daemon::parse_duration(flags.backup_every));
  TRY_ASSIGN(times.keep, daemon::parse_duration(flags.keep));
  TRY_ASSIGN(times.timeout, daemon::parse_duration(flags.timeout));
  return times;
}

base::Status archive_session(partc::Tool& tool, const ArchiveFlags& flags, const ArchiveTimes& times, partc::Job& job) {
  TRY(tool.require_coordination("archive"));
  TRY_ASSIGN(auto* client, tool.client());
  TRY_ASSIGN(auto archive, Archive::open_for_writing(flags.directory));
  Archiver archiver(tool, archive, times);
  const auto report = [&] {
    job.report_if_due({&tool});
    return base::ok();
  };
  Follower follower(tool, *client, archiver, job,
                    {flags.tables, times.interval, times.timeout, flags.directory, false, report});
  if (const auto last = archive.segment(archive.newest())) {
    TRY(follower.resume(last->segment()));
  } else if (archive.newest() != 0) {
    tool.report(last.error().code, "warning: " + last.error().text + "; all tables are copied again");
    job.gap();
  }
  if (!flags.once) return follower.run();
  TRY(follower.catch_up());
  TRY_ASSIGN(const auto last, archive.segment(archive.newest()));
  daemon::print_object(tool.flags().format,
                       {{"instant", instant_text(last.segment().time_ms)}, {"tables", last.segment().tables.size()}});
  return base::ok();
}

}  // namespace

base::Result<int> run_archive(partc::Tool& tool, const ArchiveFlags& flags) {
  if (flags.list || flags.verify) return list_archive(tool, flags.directory, flags.verify);
  TRY_ASSIGN(const auto times, archive_times(flags));
  TRY_ASSIGN(auto job, partc::Job::open(flags.job, "archive"));
  if (!Archive::exists(flags.directory)) TRY(check_tables(tool, flags.tables, "archive"));
  const auto session = [&] {
    auto status = archive_session(tool, flags, times, job);
    job.set_problem(status ? "" : status.error().text);
    job.report(tool);
    return status;
  };
  TRY(flags.once ? session() : keep_running(tool, session));
  return daemon::kExitDone;
}

}  // namespace cantle::backup
