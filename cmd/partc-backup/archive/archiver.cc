// partc archive.
#include <utility>

#include "cmd/partc-backup/archive/archive_list.h"
#include "cmd/partc-backup/archive/audit.h"
#include "cmd/partc-backup/archive/prune.h"
#include "cmd/partc-backup/backup/follower.h"
#include "cmd/partc-backup/backup/table_backup.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/commands.h"
#include "lib/common/base/backoff.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"

namespace cantle::backup {
namespace {

constexpr base::Duration kPruneEvery = std::chrono::hours(1), kMaintenancePause = std::chrono::seconds(1);
constexpr int kInstantsPerAudit = 30, kInterruptionsMax = 3;
constexpr int kRereadPauseFactor = 20;  // reading all files again takes at most about 5% of the time

struct ArchiveTimes {
  base::Duration interval{}, backup_every{}, keep{}, timeout{}, reread_within{};
};

// Work that is repeated regularly, and sooner after a failure.
struct PeriodicTask {
  base::Instant due{};
  base::Status status = base::ok();
  base::Backoff retries{kMaintenancePause, kPruneEvery};

  void finish(base::Status result, base::Instant now, base::Duration every) {
    status = std::move(result);
    if (status) retries.reset();
    due = now + std::max(kMaintenancePause, status ? every : std::min(every, retries.next()));
  }
};

class Archiver final : public Destination {
 public:
  // `failure` ended the previous session. It stays the job's problem until an instant is stored.
  Archiver(partc::Tool& tool, Archive& archive, Audit& audit, partc::Job& job, const ArchiveTimes& times,
           uint32_t range_mib, base::Status failure)
      : tool_(tool),
        archive_(archive),
        audit_(audit),
        job_(job),
        times_(times),
        range_mib_(range_mib),
        failure_(std::move(failure)) {}

  uint64_t next_number() const override { return archive_.newest() + 1; }
  base::Status problem() const override { return failure_; }
  void forget_unlisted(const partc::Catalog& listed) override {
    std::erase_if(bases_, [&](const auto& known) { return !listed.contains(known.first); });
  }

  bool needs_copy(const model::Metadata&, const SegmentTable* entry) override {
    if (entry == nullptr) return true;
    auto& known = bases_[entry->name];
    if (audit_.is_damaged(*entry)) return needs_repair(known);
    if (known.id != entry->base_id) {
      const auto found =
          archive_.require_newest({*entry}).and_then([&](base::Nothing) { return archive_.base_of(*entry); });
      if (!found) tool_.report(found.error().code, "warning: " + found.error().text + "; taking a new backup");
      if (!found) return true;
      known = {entry->base_id, found->manifest.started_ms};
    }
    // A wrong clock can leave a start time far in the future, so the distance counts in both directions.
    const auto now_ms = base::SystemClock().wall_ms();
    const auto apart_ms = std::max(now_ms, known.started_ms) - std::min(now_ms, known.started_ms);
    return apart_ms >= static_cast<uint64_t>(base::to_ms(times_.backup_every));
  }

  base::Result<SegmentTable> copy(const client::MapPtr& map, const Tick& tick) override {
    archive_.folder()->set_tick(tick);
    auto entry = back_up(map);
    if (!entry && is_damage(entry.error()) && !std::exchange(bases_[map->name].suspect, true)) {
      tool_.report(entry.error().code, "warning: " + entry.error().text + "; starting again to replace damaged ranges");
      entry = back_up(map);
    }
    archive_.folder()->set_tick({});
    if (entry) copied_ = now();
    if (entry || is_damage(entry.error())) bases_[map->name].suspect = !entry;
    return entry;
  }

  base::Status store(Cut& cut) override {
    if (const auto doubt = archive_.identity_warning(cut.segment)) tool_.report(base::Code::conflict, *doubt);
    cut.segment.interval_ms = static_cast<uint64_t>(base::to_ms(times_.interval));
    cluster_time_ms_ = cut.segment.time_ms;
    for (const auto& table : cut.segment.tables)
      if (table.standby && !std::exchange(warned_of_standby_, true))
        tool_.report(base::Code::read_only, standby_warning(table.name));
    TRY(archive_.append(cut));
    failure_ = base::ok();
    stored_ = cut.taken;
    return base::ok();
  }

  // Waits for an instant that names every new base, because pruning knows only the stored segments.
  base::Status maintain(const Tick& tick) override {
    if (stored_ && *stored_ >= copied_) {
      // `cancelled` asks to make way for a copy. Frequent copies must not put this work off forever.
      archive_.folder()->set_tick([&] {
        auto status = tick();
        if (status || status.error().code != base::Code::cancelled) return status;
        interrupted_ = interruptions_ < kInterruptionsMax;
        return interrupted_ ? status : base::ok();
      });
      if (audit_.has_new_base()) auditing_.due = {};
      if (now() >= auditing_.due) (void)check();
      if (auditing_.status && !interrupted_ && now() >= pruning_.due) (void)remove_old();
      archive_.folder()->set_tick({});
      interruptions_ = std::exchange(interrupted_, false) ? interruptions_ + 1 : 0;
    }
    return auditing_.status ? pruning_.status : auditing_.status;
  }

  base::Status check() {
    const auto began = now();
    // Downloads cost money, so a remote's files are checked again only by the next backup.
    const bool reread = began >= reread_at_ && !archive_.folder()->remote();
    if (reread) audit_.forget_intact();
    auto status = audit_.run();
    if (reread)
      reread_at_ = now() + std::max({kRereadPauseFactor * (now() - began), times_.reread_within, kMaintenancePause});
    if (!interrupted_) auditing_.finish(status, now(), kInstantsPerAudit * times_.interval);
    return status;
  }

  base::Status remove_old() {
    const auto verify = [this](const std::vector<std::string>& tables) {
      for (const auto& table : tables) audit_.forget(table);
      return check();
    };
    const auto notify = [this](const std::string& text) { tool_.report(base::Code::exists, text); };
    auto status = prune(archive_, {keep_since(cluster_time_ms_, times_.keep), verify, notify});
    if (!interrupted_) pruning_.finish(status, now(), std::min(kPruneEvery, times_.keep / 4));
    return status;
  }

 private:
  struct KnownBase {
    std::string id{};
    uint64_t started_ms = 0;
    bool suspect = false;  // it may be damaged
    base::Instant repair_at{};
    base::Backoff repairs{kMaintenancePause, kPruneEvery};
  };

  base::Instant now() { return tool_.loop().refresh_now(); }

  // Storage that damages every backup must not be filled with attempts.
  bool needs_repair(KnownBase& known) {
    if (now() < known.repair_at) return false;
    known.repair_at = now() + known.repairs.next();
    known.suspect = true;
    job_.gap();
    return true;
  }

  base::Result<SegmentTable> back_up(const client::MapPtr& map) {
    const auto folder = archive_.folder()->folder(map->name);
    TableBackup::Options options{.cluster = tool_.cluster_uuid(),
                                 .in_archive = true,
                                 .versions = true,
                                 .timeout = times_.timeout,
                                 .range_mib = range_mib_,
                                 .read_base = bases_[map->name].suspect,
                                 .reread_within = times_.reread_within};
    auto backup = TableBackup::open(map, folder, options);
    if (!backup && is_damage(backup.error())) {
      tool_.report(backup.error().code, "warning: the last backup of " + map->name + " is damaged; taking a full one");
      options.full = true;
      backup = TableBackup::open(map, folder, options);
    }
    if (!backup) return base::fail(backup.error());
    TRY((*backup)->scan(tool_));
    TRY((*backup)->commit(false));
    const auto& manifest = (*backup)->manifest();
    bases_[map->name].id = manifest.id;
    bases_[map->name].started_ms = manifest.started_ms;
    return SegmentTable{.backup = manifest.number, .base_id = manifest.id};
  }

  partc::Tool& tool_;
  Archive& archive_;
  Audit& audit_;
  partc::Job& job_;
  ArchiveTimes times_;
  uint32_t range_mib_;
  base::Status failure_;
  PeriodicTask auditing_, pruning_;
  std::map<std::string, KnownBase> bases_;  // by table
  uint64_t cluster_time_ms_ = archive_.newest_time_ms();
  bool warned_of_standby_ = false, interrupted_ = false;
  int interruptions_ = 0;  // consecutive
  base::Instant copied_{}, reread_at_{};
  std::optional<base::Instant> stored_;
};

base::Result<ArchiveTimes> archive_times(const ArchiveFlags& flags) {
  ArchiveTimes times;
  TRY_ASSIGN(times.interval, parse_interval(flags.interval));
  TRY_ASSIGN(times.backup_every, daemon::parse_period("--backup-every", flags.backup_every));
  TRY_ASSIGN(times.keep, daemon::parse_period("--keep", flags.keep));
  TRY_ASSIGN(times.timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(times.reread_within, daemon::parse_period("--reread-within", flags.reread_within));
  return times;
}

base::Status archive_once(partc::Tool& tool, const Archive& archive, Archiver& archiver, Follower& follower) {
  TRY(follower.catch_up());
  auto checked = archiver.check();
  if (!checked && checked.error().code == base::Code::corrupt) {
    tool.report(base::Code::corrupt, "warning: " + checked.error().text + "; it is copied again");
    TRY(follower.catch_up());
    checked = archiver.check();
  }
  TRY(checked);
  TRY_ASSIGN(const auto last, archive.last());
  for (const auto& [table, reason] : last.omitted)
    tool.report(base::Code::not_found, "warning: " + omission_text(table, reason, last.time_ms));
  daemon::print_object(tool.flags().format, {{"instant", instant_text(last.time_ms)}, {"tables", last.tables.size()}});
  return archiver.remove_old();
}

base::Status archive_session(partc::Tool& tool, const ArchiveFlags& flags, partc::Job& job,
                             const base::Status& previous, Audit::Progress& audited) {
  TRY_ASSIGN(const auto times, archive_times(flags));
  TRY_ASSIGN(const auto folder, open_storage(tool, flags.directory, flags.timeout));
  TRY(tool.require_coordination("archive"));
  TRY_ASSIGN(auto* client, tool.client());
  TRY_ASSIGN(auto archive, Archive::open_for_writing(folder, tool.cluster_uuid()));
  Audit audit(archive, audited);
  Archiver archiver(tool, archive, audit, job, times, flags.range_mib, previous);
  const auto poll = [&]() -> base::Status {
    job.report_if_due({&tool});
    TRY(job.check());
    return folder->renew_lock();
  };
  Follower follower(tool, *client, archiver, job,
                    {flags.tables, times.interval, times.timeout, folder->scratch_directory(), false, poll});
  if (const auto& last = archive.last()) {
    TRY(follower.resume(*last));
  } else if (archive.newest() != 0) {
    tool.report(last.error().code, "warning: " + last.error().text + "; all tables are copied again");
    job.gap();
  }
  auto status = flags.once ? archive_once(tool, archive, archiver, follower) : follower.run();
  audited = audit.progress();
  if (status || status.error().code != base::Code::no_space) return status;
  // A segment may be stored although its write failed, and pruning must not take its base.
  TRY_ASSIGN(const auto stored, Archive::find(folder));
  if (stored && stored->newest() == archive.newest())
    if (const auto freed = archiver.remove_old(); !freed)
      tool.report(freed.error().code, "warning: " + freed.error().text);
  return status;
}

// Catches typing errors. A table of an existing archive may have been dropped, and the session retries storage errors.
base::Status check_arguments(partc::Tool& tool, const ArchiveFlags& flags) {
  TRY(archive_times(flags));
  TRY(check_range_mib(flags.range_mib));
  TRY_ASSIGN(const auto folder, open_storage(tool, flags.directory, flags.timeout));
  auto status = check_tables(tool, flags.tables, "archive");
  if (status) return status;
  const auto archive = Archive::find(folder);
  return archive && !*archive ? status : base::ok();
}

}  // namespace

base::Result<int> run_archive(partc::Tool& tool, const ArchiveFlags& flags) {
  if (flags.list || flags.verify) {
    TRY_ASSIGN(const auto folder, open_storage(tool, flags.directory, flags.timeout));
    TRY_ASSIGN(auto archive, Archive::open(folder));
    return list_archive(tool, std::move(archive), flags.verify);
  }
  TRY_ASSIGN(auto job, partc::Job::open(flags.job, "archive"));
  auto status = check_arguments(tool, flags);
  if (!status) TRY(job.finish(tool, status));
  Audit::Progress audited;
  const auto session = [&] { return status = job.finish(tool, archive_session(tool, flags, job, status, audited)); };
  TRY(flags.once ? session() : keep_running(tool, session));
  return daemon::kExitDone;
}

}  // namespace cantle::backup
