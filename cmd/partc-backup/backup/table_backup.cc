#include "cmd/partc-backup/backup/table_backup.h"

#include "cmd/partc-backup/backup/meter.h"
#include "cmd/partc-backup/backup/table_reader.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/timeline.h"
#include "lib/control/copy/redis_table.h"

namespace cantle::backup {

base::Status check_range_mib(uint32_t mib) {
  if (mib != 0) return base::ok();
  return base::fail(base::Code::usage,
                    "--backup-range-mib 0 was removed: partc no longer writes backup format 1; delete the setting, and "
                    "the next backup is a full one; see cantle-upgrade(7)");
}

bool is_same_history(const Manifest& manifest, const model::Metadata& map) {
  return manifest.table.table == map.table && manifest.timeline == model::timeline_of(map).value;
}

// A Redis key has records in any range, so one change requires a check of all.
static bool may_skip_shared_ranges(const Manifest& manifest, const Manifest& intact) {
  if (!manifest.has_ranges() || manifest.base != intact.number || manifest.base_id != intact.id) return false;
  return !client::has_redis_pages(manifest.table) ||
         (manifest.puts + manifest.deletes == 0 && manifest.records == intact.records && intact.instant_ms != 0 &&
          client::has_redis_pages(intact.table));
}

base::Result<partc::DamagedKeys> audit_backup(const Directory& directory, const Manifest& manifest, bool progress,
                                              const Manifest* intact) {
  if (intact != nullptr && may_skip_shared_ranges(manifest, *intact)) {
    TRY(verify_new_ranges(*directory.folder(), manifest));
    return partc::DamagedKeys{};
  }
  Meter meter(progress, "checked", manifest.records);
  partc::KeyAudit audit(manifest.table);
  TRY(directory.verify(manifest, [&](const Record& record) {
    meter.count();
    // The base of an archive is not from one instant until the later changes are applied.
    return manifest.instant_ms != 0 ? audit.add(record) : base::ok();
  }));
  TRY_ASSIGN(auto damaged, audit.finish());
  for (auto& key : damaged)
    key.text.insert(0, "backup " + std::to_string(manifest.number) + " of table " + manifest.table.name + ": ");
  return damaged;
}

base::Result<std::unique_ptr<TableBackup>> TableBackup::open(client::MapPtr map, const StoragePtr& folder,
                                                             const Options& options) {
  TRY_ASSIGN(auto directory, Directory::open_for_writing(folder));
  auto backup = std::make_unique<TableBackup>(std::move(map), folder, std::move(directory), options);
  TRY(backup->choose_base());
  const RangeBackup::Options ranges{
      .versions = options.versions && backup->map_->replication == model::Replication::push,
      .progress = options.progress,
      .read_base = options.read_base,
      .timeout = options.timeout,
      .reread_within = options.read_base ? base::Duration{} : options.reread_within,
      .staging = options.staging};
  TRY_ASSIGN(backup->ranges_, RangeBackup::open(backup->directory_, backup->manifest_,
                                                backup->base_ ? &*backup->base_ : nullptr, ranges));
  return backup;
}

TableBackup::TableBackup(client::MapPtr map, StoragePtr folder, Directory directory, const Options& options)
    : map_(std::move(map)), folder_(std::move(folder)), directory_(std::move(directory)), options_(options) {
  base::SystemRandom random;
  manifest_.id = model::Id128<Manifest>::draw(random).view();
  manifest_.started_ms = base::SystemClock().wall_ms();
  manifest_.cluster = options_.cluster;
  manifest_.timeline = model::timeline_of(*map_).value;
  manifest_.in_archive = options_.in_archive;
  manifest_.range_mib = options_.range_mib;
  describe_table(*map_, manifest_);
  if (options_.level == model::Level::unspecified)
    options_.level =
        model::default_write_level(*map_) == model::Level::one ? model::Level::all : model::Level::majority;
}

base::Status TableBackup::check_owner(const Manifest& earlier) const {
  if (earlier.table.name != map_->name)
    return base::fail(base::Code::conflict, directory_.path() + " holds backups of table " + earlier.table.name +
                                                "; use one directory per table");
  // On a remote, the archive's writer locks only the folder above.
  if (earlier.in_archive && !options_.in_archive && folder_->remote())
    return base::fail(base::Code::conflict, directory_.path() + " is part of an archive; use another directory");
  return require_cluster(directory_.path(), earlier.cluster, options_.cluster);
}

base::Status TableBackup::choose_base() {
  if (directory_.newest() == 0) return base::ok();
  auto number = directory_.backups().rbegin();
  const auto last = directory_.manifest(*number);
  auto readable = last;
  const auto unusable = [&] {
    return !readable && (is_damage(readable.error()) || readable.error().code == base::Code::invalid ||
                         base::is_newer_format(readable.error()));
  };
  while (unusable() && ++number != directory_.backups().rend()) readable = directory_.manifest(*number);
  if (!unusable()) {
    TRY(readable);
    TRY(check_owner(*readable));
    previous_instant_ms_ = readable->instant_ms;
  }
  if (options_.full || (last && !is_same_history(*last, *map_))) return base::ok();
  if (!last && is_damage(last.error())) {
    base_damage_ = last.error();
    return base::ok();
  }
  if (!last) return base::fail(last.error().code, last.error().text + "; pass --full to take an independent backup");
  if (!last->has_ranges() || last->depth >= kChainMax) return base::ok();
  base_ = *last;
  manifest_.base = last->number;
  manifest_.base_id = last->id;
  return base::ok();
}

base::Status TableBackup::scan(partc::Tool& tool) {
  TRY_ASSIGN(auto* client, tool.client());
  if (const auto damage = std::exchange(base_damage_, std::nullopt))
    tool.report(damage->code, "warning: " + damage->text + "; taking a full backup of table " + map_->name);
  for (const auto number : directory_.lost_backups())
    if (number > directory_.newest())
      tool.report(base::Code::corrupt,
                  "warning: " + directory_.manifest(number).error().text + "; the new backup does not need it");
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  TableReader table(*client, cluster, map_, options_.level, options_.timeout, folder_->scratch_directory());
  TRY(ranges_->scan(tool, map_, table));
  for (const auto& server : table.skipped_servers())
    tool.report(base::Code::unavailable,
                "warning: server " + server.name +
                    " could not be read; writes that reached no other replica are not in the backup");
  return base::ok();
}

base::Status TableBackup::roll_forward(const ChangeSet& changes, uint64_t instant_ms, bool standby,
                                       const std::string& cursor) {
  manifest_.instant_ms = instant_ms;
  manifest_.standby = standby;
  return ranges_->roll_forward(changes, cursor);
}

base::Status TableBackup::replay(partc::Tool& tool, const model::Mark& mark, uint64_t batch_bytes) {
  TRY_ASSIGN(auto* client, tool.client());
  return ranges_->replay(*client, map_, mark, batch_bytes);
}

base::Status TableBackup::commit(bool verify) {
  if (verify) {
    auto damaged = audit_backup(directory_, manifest_, options_.progress, base_ && base_->verified ? &*base_ : nullptr);
    if (!damaged) return ranges_->checked(base::fail(damaged.error()));
    damaged_keys_ = std::move(*damaged);
    manifest_.verified = damaged_keys_.empty();
  }
  return directory_.commit(manifest_, options_.in_archive);
}

}  // namespace cantle::backup
