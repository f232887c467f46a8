#include "cmd/partc/backup/table_backup.h"

#include "cmd/partc/backup/meter.h"
#include "cmd/partc/backup/table_reader.h"
#include "lib/client/copy/redis_table.h"
#include "lib/model/default_levels.h"
#include "lib/model/timeline.h"

namespace cantle::backup {

bool is_same_history(const Manifest& manifest, const model::Metadata& map) {
  return manifest.table.table == map.table && manifest.timeline == model::timeline_of(map).value;
}

base::Status verify_backup(const Directory& directory, const Manifest& manifest, bool progress) {
  Meter meter(progress, "checked", manifest.records);
  return directory.verify(manifest, [&](const Record&) {
    meter.count();
    return base::ok();
  });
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
  if (backup->manifest_.has_ranges()) {
    const RangeBackup::Options ranges{.versions = backup->stores_versions(),
                                      .progress = options.progress,
                                      .read_base = options.read_base,
                                      .timeout = options.timeout,
                                      .reread_within = options.read_base ? base::Duration{} : options.reread_within,
                                      .staging = options.staging};
    TRY_ASSIGN(backup->ranges_, RangeBackup::open(backup->directory_, backup->manifest_,
                                                  backup->base_ ? &*backup->base_ : nullptr, ranges));
  }
  return backup;
}

TableBackup::TableBackup(client::MapPtr map, StoragePtr folder, Directory directory, const Options& options)
    : map_(std::move(map)), folder_(std::move(folder)), directory_(std::move(directory)), options_(options) {
  base::SystemRandom random;
  manifest_.number = directory_.highest_number() + 1;
  manifest_.id = model::Id128<Manifest>::draw(random).view();
  manifest_.started_ms = base::SystemClock().wall_ms();
  manifest_.cluster = options_.cluster;
  manifest_.timeline = model::timeline_of(*map_).value;
  manifest_.in_archive = options_.in_archive;
  manifest_.range_mib = options_.range_mib.value_or(0);
  describe_table(*map_, manifest_);
  if (options_.level == model::Level::unspecified)
    options_.level =
        model::default_write_level(*map_) == model::Level::one ? model::Level::all : model::Level::majority;
}

// An error is already being reported, and a data file without a manifest is not a backup.
TableBackup::~TableBackup() {
  if (orphan_) (void)directory_.remove_data(manifest_.number);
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
    return !readable && (is_damage(readable.error()) || readable.error().code == base::Code::invalid);
  };
  while (unusable() && ++number != directory_.backups().rend()) readable = directory_.manifest(*number);
  if (!unusable()) {
    TRY(readable);
    TRY(check_owner(*readable));
    previous_instant_ms_ = readable->instant_ms;
    manifest_.range_mib = options_.range_mib.value_or(readable->range_mib);
  }
  if (options_.full || (last && !is_same_history(*last, *map_))) return base::ok();
  if (last && last->has_ranges() != manifest_.has_ranges()) return base::ok();
  if (!last && manifest_.has_ranges() && is_damage(last.error())) {
    base_damage_ = last.error();
    return base::ok();
  }
  // RangeBackup checks the files of format 2.
  const auto intact = last.and_then(
      [&](const Manifest& m) { return m.has_ranges() ? base::ok() : verify_backup(directory_, m, options_.progress); });
  if (!intact)
    return base::fail(intact.error().code, intact.error().text + "; pass --full to take an independent backup");
  TRY_ASSIGN(const auto chain, last->has_ranges() ? std::vector<uint64_t>() : directory_.open_chain(*last));
  if (std::max<size_t>(chain.size(), last->depth) >= kChainMax) return base::ok();
  base_ = *last;
  manifest_.base = last->number;
  manifest_.base_id = last->id;
  return base::ok();
}

base::Result<ChainReader> TableBackup::read_base(std::vector<DataReader> files) const {
  return base_ ? directory_.read(*base_, std::move(files)) : ChainReader::open(std::move(files));
}

base::Status TableBackup::scan(partc::Tool& tool) {
  TRY_ASSIGN(auto* client, tool.client());
  if (const auto damage = std::exchange(base_damage_, std::nullopt))
    tool.report(damage->code, "warning: " + damage->text + "; taking a full backup of table " + map_->name);
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  TableReader table(*client, cluster, map_, options_.level, options_.timeout, folder_->scratch_directory());
  TRY(ranges_ ? ranges_->scan(tool, map_, table) : write_data_file(table));
  for (const auto& server : table.skipped_servers())
    tool.report(base::Code::unavailable,
                "warning: server " + server.name +
                    " could not be read; writes that reached no other replica are not in the backup");
  return base::ok();
}

base::Status TableBackup::write_data_file(TableReader& table) {
  const bool versions = stores_versions();
  const auto read_all = [&](ChainWriter& writer) -> base::Status {
    Meter meter(options_.progress, "read", 0);
    const auto add = [&](Record record) -> base::Status {
      meter.count();
      if (!versions) record.version = {};
      TRY(writer.add(record));
      return folder_->tick();
    };
    while (!table.done()) {
      const auto checkpoint = writer;
      TRY(table.read_partition(add, [&] {
        writer = checkpoint;
        meter.rewind(writer.records());
      }));
    }
    return base::ok();
  };
  TRY_ASSIGN(auto previous, read_base({}));
  TRY_ASSIGN(upload_, directory_.write_data(manifest_, std::move(previous), read_all));
  return base::ok();
}

base::Status TableBackup::roll_forward(const ChangeSet& changes, uint64_t instant_ms, bool standby,
                                       const std::string& cursor) {
  manifest_.instant_ms = instant_ms;
  manifest_.standby = standby;
  if (ranges_) return ranges_->roll_forward(changes, cursor);
  if (changes.empty()) return base::ok();
  TRY_ASSIGN(auto files, changes.files());
  orphan_ = true;
  TRY_ASSIGN(const auto data, upload_->read_back(manifest_.data.bytes));
  upload_.reset();
  files.emplace_back(directory_.data_path(manifest_.number), data.read, manifest_.data);
  TRY_ASSIGN(auto records, read_base(std::move(files)));
  const auto merge = [&](ChainWriter& writer) {
    return records.for_each([&](const Record& record) -> base::Status {
      TRY(writer.add(record));
      return folder_->tick();
    });
  };
  TRY_ASSIGN(auto previous, read_base({}));
  TRY_ASSIGN(upload_, directory_.write_data(manifest_, std::move(previous), merge));
  return base::ok();
}

base::Status TableBackup::replay(partc::Tool& tool, const model::Mark& mark, uint64_t batch_bytes) {
  if (!ranges_) return base::fail(base::Code::feed_lost, "a backup of format 1 cannot use the journals");
  TRY_ASSIGN(auto* client, tool.client());
  return ranges_->replay(*client, map_, mark, batch_bytes);
}

base::Status TableBackup::commit(bool verify) {
  if (ranges_) return commit_ranges(verify);
  orphan_ = true;
  TRY(upload_->commit(manifest_.data.bytes));
  upload_.reset();
  if (verify) {
    TRY_ASSIGN(damaged_keys_, audit_backup(directory_, manifest_, options_.progress));
  }
  orphan_ = false;  // the manifest may be in place even after an error
  return directory_.commit(manifest_);
}

base::Status TableBackup::commit_ranges(bool verify) {
  if (verify) {
    auto damaged = audit_backup(directory_, manifest_, options_.progress, base_ && base_->verified ? &*base_ : nullptr);
    if (!damaged) return ranges_->checked(base::fail(damaged.error()));
    damaged_keys_ = std::move(*damaged);
    manifest_.verified = damaged_keys_.empty();
  }
  return directory_.commit(manifest_);
}

}  // namespace cantle::backup
