#include "cmd/partc-backup/archive/archive_list.h"
#include "cmd/partc-backup/archive/audit.h"
#include "cmd/partc-backup/archive/prune.h"
#include "cmd/partc-backup/backup/capture.h"
#include "cmd/partc-backup/backup/meter.h"
#include "cmd/partc-backup/backup/table_backup.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/commands.h"
#include "cmd/partc-backup/jobs.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/cluster/rebalancer.h"

namespace cantle::backup {
namespace {

using TableBackups = std::map<std::string, std::unique_ptr<TableBackup>>;

const char* kind_of(const Manifest& manifest) { return manifest.base == 0 ? "full" : "incremental"; }

daemon::Cell instant_cell(const Manifest& manifest) {
  return manifest.instant_ms != 0 ? daemon::Cell(instant_text(manifest.instant_ms)) : daemon::Missing{};
}

// True if it holds only whole transactions, at one instant.
bool is_consistent(const Manifest& manifest) { return manifest.instant_ms != 0 && !manifest.standby; }

base::Result<int> verify_directory(partc::Tool& tool, const BackupFlags& flags) {
  TRY_ASSIGN(const auto folder, open_storage(tool, flags.table, flags.timeout));
  TRY_ASSIGN(const auto archive, Archive::find(folder));
  if (archive) return list_archive(tool, *archive, true);
  TRY_ASSIGN(const auto directory, Directory::open(folder));
  daemon::Printer out(tool.flags().format,
                      {"backup", "table", "kind", "started", "records", "bytes", "state", "instant"});
  std::vector<base::Error> findings;
  std::optional<Manifest> last_intact;
  auto numbers = directory.lost_backups();
  numbers.insert_range(directory.backups());
  for (const auto number : numbers) {
    const auto m = directory.manifest(number);
    const auto status = m.and_then([&](const Manifest& found) {
      return audit_backup(directory, found, flags.progress, last_intact ? &*last_intact : nullptr);
    });
    if (status && status->empty()) last_intact = *m;
    if (!status) {
      tool.report(status.error().code, "backup " + std::to_string(number) + ": " + status.error().text);
      findings.push_back(status.error());
    } else {
      for (const auto& key : *status) tool.report(base::Code::corrupt, key.text);
      if (!status->empty()) findings.emplace_back(base::Code::corrupt, status->front().text);
    }
    const daemon::Missing none;
    if (m)
      out.row({number, m->table.name, kind_of(*m), utc_text(m->started_ms), m->records, m->data.bytes,
               !status           ? "unusable"
               : status->empty() ? "ok"
                                 : "damaged-keys",
               instant_cell(*m)});
    else
      out.row({number, none, none, none, none, none, "unusable", none});
  }
  if (!findings.empty() && last_intact && last_intact->number != *numbers.rbegin())
    tool.report(findings.back().code, "to restore the newest intact backup, pass --backup " +
                                          std::to_string(last_intact->number) + " to partc restore");
  return check_status(findings);
}

base::Result<model::Level> backup_level(const BackupFlags& flags, const model::Metadata& map) {
  TRY_ASSIGN(const auto level, partc::parse_level(flags.level));
  if (level != model::Level::unspecified && map.replication == model::Replication::quorum && !flags.all)
    return base::fail(base::Code::usage, "--level is for push tables; a quorum table is read from its leaders");
  if (!model::is_push_level(level)) return base::fail(base::Code::usage, "--level must be one, majority or all");
  return level;
}

void report_backups(partc::Tool& tool, const TableBackups& backups, bool as_list) {
  const std::vector<std::string> columns{"backup",  "table", "kind",       "records", "puts",
                                         "deletes", "bytes", "consistent", "instant"};
  std::optional<daemon::Printer> list;
  if (as_list) list.emplace(tool.flags().format, columns);
  for (const auto& [name, backup] : backups) {
    const auto& m = backup->manifest();
    const std::vector<daemon::Cell> cells{m.number,  name,         kind_of(m),       m.records,      m.puts,
                                          m.deletes, m.data.bytes, is_consistent(m), instant_cell(m)};
    std::vector<std::pair<std::string, daemon::Cell>> members;
    for (size_t i = 0; i < cells.size(); i++) members.emplace_back(columns[i], cells[i]);
    list ? list->row(cells) : daemon::print_object(tool.flags().format, members);
  }
}

struct BackupTimes {
  base::Duration timeout{}, keep{}, reread_within{};
};

// One attempt of partc backup, for one table or all.
class BackupRun {
 public:
  // It reads all earlier files of the `suspect` tables.
  BackupRun(partc::Tool& tool, client::Client& client, const BackupFlags& flags, StoragePtr folder,
            const BackupTimes& times, std::set<std::string> suspect)
      : tool_(tool),
        client_(client),
        flags_(flags),
        folder_(std::move(folder)),
        times_(times),
        suspect_(std::move(suspect)) {}

  base::Result<int> run(partc::Job& job) {
    const auto taken = take(job);
    for (const auto& [name, backup] : backups_)
      if (backup->found_damage()) damaged_.insert(name);
    TRY(taken);
    if (has_damaged_keys_) return daemon::kExitFindings;  // older backups may have their only intact copies
    if (!flags_.keep.empty()) TRY(remove_older());
    return daemon::kExitDone;
  }

  // The tables whose damaged files have made run() fail.
  const std::set<std::string>& damaged() const { return damaged_; }

 private:
  base::Status take(partc::Job& job) {
    TRY(open_tables());
    TRY_ASSIGN(auto cut, read_tables());
    if (!flags_.all && backups_.empty())
      return base::fail(base::Code::no_such_table, "table " + flags_.table + " was dropped while it was being read");
    const auto previous_ms = archive_ ? archive_->newest_time_ms() : backups_.begin()->second->previous_instant_ms();
    cut.segment.time_ms = time_after(previous_ms, cut.segment.time_ms);
    TRY(store_tables(cut));
    if (archive_) TRY(append_set(*archive_, cut.segment));
    report_backups(tool_, backups_, flags_.all);
    for (const auto& [name, backup] : backups_) {
      for (const auto& key : backup->damaged_keys()) tool_.report(base::Code::corrupt, key.text);
      has_damaged_keys_ = has_damaged_keys_ || !backup->damaged_keys().empty();
    }
    backups_.clear();
    job.reached(cut.segment.time_ms, tool_.loop().refresh_now() - cut.taken);
    return base::ok();
  }

  // Counts the tables of --all.
  std::unique_ptr<Meter> table_meter(const char* phase, size_t total) const {
    return flags_.all ? std::make_unique<Meter>(flags_.progress, phase, total, "tables") : nullptr;
  }

  base::Status store_tables(const Cut& cut) {
    auto meter = table_meter("updated", cut.changes.size());
    for (size_t i = 0; i < cut.changes.size(); i++) {
      const auto& table = cut.segment.tables[i];
      auto& backup = *backups_.at(table.name);
      if (table.standby) tool_.report(base::Code::read_only, standby_warning(table.name));
      if (unstaged_.contains(table.name)) TRY(replay(backup));
      TRY(backup.roll_forward(cut.changes[i], cut.segment.time_ms, table.standby, table.cursor));
      if (meter) meter->step();
    }
    meter = table_meter("stored", backups_.size());
    for (const auto& [name, backup] : backups_) {
      TRY(commit(*backup));
      if (meter) meter->step();
    }
    return base::ok();
  }

  base::Status replay(TableBackup& backup) {
    auto status = backup.replay(tool_, mark_, std::max<uint64_t>(staging_max_, kChangeMemory) / 2);
    if (status || status.error().code != base::Code::feed_lost) return status;
    tool_.report(status.error().code, "warning: " + status.error().text);
    return base::fail(unstaged_.at(backup.manifest().table.name));
  }

  base::Status remove_older() {
    if (!archive_) return base::ok();
    auto& archive = *archive_;
    const auto verify = [&](const std::vector<std::string>& shrinking) {
      Audit audit(archive, read_back_);
      // Files that earlier backups wrote may have been damaged since.
      for (const auto& table : shrinking) audit.forget(table);
      auto status = audit.run();
      for (const auto& [table, checked] : audit.progress())
        if (!checked.status) damaged_.insert(table);
      return status;
    };
    const auto notify = [&](const std::string& text) { tool_.report(base::Code::exists, text); };
    return prune(archive, {keep_since(archive.newest_time_ms(), times_.keep), verify, notify});
  }

  // For --keep, a backup is verified here, because that reads only its new files.
  base::Status commit(TableBackup& backup) {
    const auto& m = backup.manifest();
    const bool verify = flags_.verify || !flags_.keep.empty();
    if (verify) read_back_[m.table.name] = {.base_id = m.id, .chain = {m.number}};
    return backup.commit(verify);
  }

  // Checks every directory before any table is read.
  base::Status open_tables() {
    client::Rebalancer tables(tool_.coordination(), tool_.metadata());
    TRY_ASSIGN(const auto names, flags_.all ? tables.table_names() : std::vector{flags_.table});
    std::vector<client::MapPtr> maps;
    for (const auto& name : names) {
      const auto map = tables.map(name);
      if (!map && flags_.all && map.error().code == base::Code::no_such_table) continue;
      TRY(map);
      if (!(*map)->options.contains(model::kRestoringOption))
        maps.push_back(*map);
      else if (!flags_.all)
        return base::fail(base::Code::conflict, "the restore of table " + name + " is incomplete; finish it first");
    }
    if (flags_.all) {
      TRY_ASSIGN(archive_, Archive::open_for_writing(folder_, tool_.cluster_uuid()));
    }
    const auto meter = table_meter("opened", maps.size());
    for (const auto& map : maps) {
      TRY(open_table(map));
      if (meter) meter->step();
    }
    return base::ok();
  }

  base::Status open_table(const client::MapPtr& map) {
    TRY_ASSIGN(const auto level, backup_level(flags_, *map));
    const auto staging = [this, name = map->name] { return capture_ ? capture_->staging_status(name) : base::ok(); };
    const TableBackup::Options options{.cluster = tool_.cluster_uuid(),
                                       .in_archive = flags_.all,
                                       .full = flags_.full,
                                       .progress = flags_.progress,
                                       .level = level,
                                       .timeout = times_.timeout,
                                       .range_mib = flags_.range_mib,
                                       .read_base = flags_.verify || suspect_.contains(map->name),
                                       .reread_within = times_.reread_within,
                                       .staging = staging};
    backups_.erase(map->name);
    TRY_ASSIGN(auto backup, TableBackup::open(map, flags_.all ? folder_->folder(map->name) : folder_, options));
    backups_.emplace(map->name, std::move(backup));
    tool_.loop().refresh_now();
    return base::ok();
  }

  base::Status read_table(const client::MapPtr& map) {
    const auto found = backups_.find(map->name);
    if (found == backups_.end() || !is_same_history(found->second->manifest(), *map)) TRY(open_table(map));
    return backups_.at(map->name)->scan(tool_);
  }

  // Leaves the backups of the tables that exist at the instant. The result lists only the quorum tables.
  base::Result<Cut> read_tables() {
    capture_.emplace(client_, folder_->scratch_directory());
    capture_->limit_staging();
    auto meter = table_meter("copied", backups_.size());
    const auto read = [&](const client::MapPtr& map) {
      auto status = read_table(map);
      if (meter && status) meter->step();
      return status;
    };
    auto cut =
        capture_->read_all(tool_, flags_.all ? storage::Names{} : storage::Names{flags_.table}, times_.timeout, read);
    meter.reset();
    const auto listed = capture_->listed();
    for (const auto& [name, config] : listed)
      if (const auto staged = capture_->staging_status(name); !staged) unstaged_.emplace(name, staged.error());
    mark_ = capture_->mark();
    staging_max_ = capture_->staging_max();
    capture_.reset();
    if (!cut) return cut;
    const auto& omitted = cut->segment.omitted;
    for (const auto& [name, reason] : omitted)
      if (listed.contains(name))
        tool_.report(base::Code::conflict, "warning: skipping table " + name + ", whose restore is incomplete");
    std::erase_if(backups_, [&](const auto& b) { return !listed.contains(b.first) || omitted.contains(b.first); });
    for (const auto& [name, backup] : backups_) backup->set_options(listed.at(name).options);
    return cut;
  }

  // Records which backups belong together.
  base::Status append_set(Archive& archive, const Segment& marked) {
    const auto number = archive.newest() + 1;
    Cut set{{.number = number, .id = base::SystemRandom().u64(), .time_ms = marked.time_ms, .omitted = marked.omitted},
            {}};
    for (const auto& [name, backup] : backups_) {
      const auto& m = backup->manifest();
      const auto* position = marked.find(name);
      set.segment.tables.push_back({.name = name,
                                    .uuid = m.table.table,
                                    .options = m.table.options,
                                    .backup = m.number,
                                    .base_id = m.id,
                                    .since = number,
                                    .cursor = position != nullptr ? position->cursor : "",
                                    .timeline = m.timeline,
                                    .standby = m.standby});
    }
    if (const auto doubt = archive.identity_warning(set.segment)) tool_.report(base::Code::conflict, *doubt);
    return archive.append(set);
  }

  partc::Tool& tool_;
  client::Client& client_;
  const BackupFlags& flags_;
  StoragePtr folder_;
  BackupTimes times_;
  std::set<std::string> suspect_, damaged_;
  std::optional<Capture> capture_;  // while the tables are read
  // The tables whose changes did not fit in temporary files, and what their replay needs.
  std::map<std::string, base::Error> unstaged_;
  model::Mark mark_;
  uint64_t staging_max_ = 0;
  std::optional<Archive> archive_;
  TableBackups backups_;
  Audit::Progress read_back_;
  bool has_damaged_keys_ = false;
};

base::Result<int> take_backup(partc::Tool& tool, const BackupFlags& flags, partc::Job& job) {
  TRY(check_range_mib(flags.range_mib));
  BackupTimes times;
  TRY_ASSIGN(times.timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(times.keep, flags.keep.empty() ? base::Duration{} : daemon::parse_period("--keep", flags.keep));
  TRY_ASSIGN(times.reread_within, daemon::parse_period("--reread-within", flags.reread_within));
  TRY_ASSIGN(const auto folder, open_storage(tool, flags.all ? flags.table : flags.directory, flags.timeout));
  TRY(tool.require_coordination("backup"));
  TRY_ASSIGN(auto* client, tool.client());
  // Damage can also show while changes are merged, during --verify or before pruning. Each table gets one more attempt.
  for (std::set<std::string> suspect;;) {
    BackupRun run(tool, *client, flags, folder, times, suspect);
    auto status = run.run(job);
    if (status || std::ranges::includes(suspect, run.damaged())) return status;
    tool.report(status.error().code, "warning: " + status.error().text + "; starting again to replace damaged ranges");
    suspect.insert(run.damaged().begin(), run.damaged().end());
  }
}

}  // namespace

base::Result<int> run_backup(partc::Tool& tool, const BackupFlags& flags) {
  if (flags.directory.empty() && !flags.all && flags.verify && !flags.full && flags.level.empty())
    return verify_directory(tool, flags);
  if (flags.directory.empty() != flags.all)
    return base::fail(base::Code::usage,
                      "use partc backup TABLE DIR, partc backup --all DIR, or partc backup --verify DIR");
  TRY_ASSIGN(auto job, partc::Job::open(flags.job, "backup"));
  auto status = take_backup(tool, flags, job);
  if (status && *status == daemon::kExitFindings)
    (void)job.finish(tool,
                     base::fail(base::Code::corrupt, "the backup has damaged Redis keys; run partc verify --deep"));
  else
    TRY(job.finish(tool, status ? base::ok() : base::fail(status.error())));
  return status;
}

}  // namespace cantle::backup
