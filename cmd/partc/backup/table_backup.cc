#include "cmd/partc/backup/table_backup.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "cmd/partc/backup/meter.h"
#include "cmd/partc/backup/table_reader.h"
#include "lib/daemon/output_file.h"
#include "lib/model/default_levels.h"

namespace cantle::backup {

base::Status verify_backup(const Directory& directory, const Manifest& manifest, bool progress, const Tick& tick) {
  Meter meter(progress, "checked", manifest.records);
  return directory.verify(manifest, [&](const Record&) {
    meter.count();
    return tick();
  });
}

base::Result<std::unique_ptr<TableBackup>> TableBackup::open(client::MapPtr map, const std::string& path,
                                                             Options options) {
  TRY_ASSIGN(auto directory, Directory::open_for_writing(path));
  auto backup = std::make_unique<TableBackup>(std::move(map), std::move(directory), std::move(options));
  TRY(backup->choose_base());
  return backup;
}

TableBackup::TableBackup(client::MapPtr map, Directory directory, Options options)
    : map_(std::move(map)), directory_(std::move(directory)), options_(std::move(options)) {
  base::SystemRandom random;
  manifest_.number = directory_.highest_number() + 1;
  manifest_.id = model::Id128<Manifest>::draw(random).view();
  manifest_.started_ms = base::SystemClock().wall_ms();
  describe_table(*map_, manifest_);
  if (options_.level == model::Level::unspecified)
    options_.level =
        model::default_write_level(*map_) == model::Level::one ? model::Level::all : model::Level::majority;
}

TableBackup::~TableBackup() {
  if (!committed_) (void)remove_file(directory_.data_path(manifest_.number));
}

base::Status TableBackup::choose_base() {
  if (directory_.newest() == 0) return base::ok();
  const auto last = directory_.manifest(directory_.newest());
  if (last && last->table.name != map_->name)
    return base::fail(base::Code::conflict, directory_.path() + " holds backups of table " + last->table.name +
                                                "; use one directory per table");
  if (options_.full || (last && last->table.table != map_->table)) return base::ok();
  const auto intact =
      last.and_then([&](const Manifest& m) { return verify_backup(directory_, m, options_.progress, options_.tick); });
  if (!intact)
    return base::fail(intact.error().code, intact.error().text + "; pass --full to take an independent backup");
  TRY_ASSIGN(const auto chain, directory_.read(*last));
  if (chain.length() == kChainMax) return base::ok();
  manifest_.base = last->number;
  manifest_.base_id = last->id;
  return base::ok();
}

base::Status TableBackup::write_data(const std::function<base::Status(ChainWriter&)>& fill) {
  ChainReader previous;
  if (manifest_.base != 0) {
    TRY_ASSIGN(const auto last, directory_.manifest(manifest_.base));
    TRY_ASSIGN(previous, directory_.read(last));
  }
  const auto path = directory_.data_path(manifest_.number);
  TRY_ASSIGN(const auto file, daemon::OutputFile::open(path, kBackupFileMode));
  ChainWriter writer(std::move(previous), DataWriter(file_writer(file->fd(), path)));
  TRY(fill(writer));
  TRY(writer.finish(manifest_));
  if (::ftruncate(file->fd(), static_cast<off_t>(manifest_.data.bytes)) != 0)
    return base::fail(base::errno_error("cannot write " + path, errno));
  TRY(file->commit());
  ::posix_fadvise(file->fd(), 0, 0, POSIX_FADV_DONTNEED);  // makes --verify read from the disk
  return base::ok();
}

base::Status TableBackup::scan(partc::Tool& tool) {
  TRY_ASSIGN(auto* client, tool.client());
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  TableReader table(*client, cluster, map_, options_.level, options_.timeout);
  const bool versions = options_.versions && map_->replication == model::Replication::push;
  const auto read_all = [&](ChainWriter& writer) -> base::Status {
    Meter meter(options_.progress, "read", 0);
    const auto add = [&](Record record) -> base::Status {
      meter.count();
      if (!versions) record.version = {};
      TRY(writer.add(record));
      return options_.tick();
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
  TRY(write_data(read_all));
  manifest_.consistent = table.consistent();
  for (const auto& server : table.skipped_servers())
    tool.report(base::Code::unavailable,
                "warning: server " + server.name +
                    " could not be read; writes that reached no other replica are not in the backup");
  if (!table.consistent())
    tool.report(base::Code::invalid,
                "warning: a server is too old for snapshots of push tables; a batch written during the backup may be "
                "incomplete");
  return base::ok();
}

base::Status TableBackup::roll_forward(const ChangeSet& changes, uint64_t instant_ms) {
  manifest_.instant_ms = instant_ms;
  if (changes.empty()) return base::ok();
  TRY_ASSIGN(auto files, changes.files());
  TRY_ASSIGN(auto records, directory_.read(manifest_, std::move(files)));
  return write_data([&](ChainWriter& writer) { return records.for_each(std::bind_front(&ChainWriter::add, &writer)); });
}

base::Status TableBackup::verify() const { return verify_backup(directory_, manifest_, options_.progress); }

base::Status TableBackup::commit() {
  committed_ = true;  // the manifest may be in place even after an error
  return daemon::replace_file(directory_.manifest_path(manifest_.number), manifest_text(manifest_), kBackupFileMode);
}

}  // namespace cantle::backup
