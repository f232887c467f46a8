#include "cmd/partc-backup/backup/ranges/range_backup.h"

#include <utility>

#include <map>
#include "cmd/partc-backup/backup/ranges/journal_replay.h"
#include "cmd/partc-backup/backup/ranges/range_check.h"
#include "cmd/partc-backup/catalog.h"
#include "lib/client/client.h"
#include "lib/client/marker.h"
#include "lib/client/watch/logic/cursor.h"
#include "lib/common/base/bytes.h"
#include "lib/common/coord/layout.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/control/changes/logic/positions.h"

namespace cantle::backup {
namespace {

constexpr base::Duration kPositionTimeout = std::chrono::seconds(5);

struct ReplicaPositions {
  std::map<std::pair<model::ServerId, model::Interval>, std::string> found;
  size_t pending = 0;

  void add(const model::ServerId& server, const model::WatchReply& reply) {
    for (const auto& result : reply.results) {
      const auto& position = result.position;
      if (result.error || !result.caught_up || !position.source || !position.lsn) continue;
      found[{server, position.keys}] = to_string(*result.caught_up) + " " + to_string(position.source->incarnation) +
                                       " " + std::to_string(position.source->generation) + " " +
                                       to_string(*position.lsn);
    }
  }
};

std::shared_ptr<ReplicaPositions> ask_replicas(client::Client& client, const model::Metadata& map) {
  std::map<model::ServerId, std::vector<model::WatchRequest>> requests;
  for (const auto& partition : map.partitions)
    for (const auto& replica : partition.assignments) {
      auto& own = requests[replica.server];
      if (own.empty() || own.back().positions.size() == model::WatchPosition::kListMax)
        own.push_back({map.name, map.table, "", {}, 0, 0, model::timeline_of(map)});
      own.back().positions.emplace_back().keys = partition.interval;
    }
  auto positions = std::make_shared<ReplicaPositions>();
  client.loop().refresh_now();
  for (const auto& own : requests)
    for (const auto& request : own.second) {
      positions->pending++;
      client.call(own.first, kRpc.watch, wire::encode(request), kPositionTimeout,
                  [positions, server = own.first](const base::Result<std::string_view>& bytes) {
                    positions->pending--;
                    if (!bytes) return;
                    if (const auto reply = wire::decode<model::WatchReply>(*bytes)) positions->add(server, *reply);
                  });
    }
  client.loop().run_for(kPositionTimeout, [&] { return positions->pending == 0; });
  return positions;
}

std::optional<uint64_t> hash_of(const model::Partition& partition, const ReplicaPositions& positions,
                                std::string text) {
  for (const auto& replica : partition.assignments) {
    const auto found = positions.found.find({replica.server, partition.interval});
    if (found == positions.found.end() || !model::answers_reads(replica.state) ||
        model::given_up(partition, replica.id))
      return std::nullopt;
    text += "\n" + replica.server.name + " " + to_string(replica.id) + " " + found->second;
  }
  return base::hash128(text).low;
}

// Tells whether the partitions of a push table have changed, without reading them.
//
// A replica's records change only if its log grows, its server restarts, or a snapshot or repair bypasses the log. The
// start position of a watch reports all three.
//
// Returns one position per partition, for changed_keys(). Its checksum is a hash of `salt` and of the positions of all
// replicas, and is absent if one of them does not answer. Runs the client's loop.
proto::watch::Cursor push_positions(client::Client& client, const model::Metadata& map, const std::string& salt) {
  const auto replicas = ask_replicas(client, map);
  proto::watch::Cursor cursor{map.table, "", {}, model::timeline_of(map)};
  for (const auto& partition : map.partitions)
    cursor.positions.push_back({partition.interval, model::Lsn{}, {}, {}, {}, hash_of(partition, *replicas, salt)});
  return cursor;
}

// Each save lists all ranges, so a large table is saved less often.
constexpr size_t kSavesPerPass = 1000;
constexpr size_t kDamageLinesMax = 10;

// An interrupted full backup is worth finishing even if an incremental one is possible.
bool can_resume(const Manifest& saved, const Manifest& next) {
  return saved.cluster == next.cluster && saved.table.table == next.table.table && saved.timeline == next.timeline &&
         (saved.base == 0 || (saved.base == next.base && saved.base_id == next.base_id));
}

// Servers write this znode around each repair that changes records without the log. Its transaction ID also differs
// after the coordination data was rebuilt, when repairs are forgotten.
base::Result<uint64_t> read_repair_stamp(partc::Tool& tool, const std::string& table, base::Duration timeout) {
  const auto path = coord::Layout(tool.flags().cluster).regions(coord::table_directory(table));
  coord::Stat stat;
  const auto read = [&]() -> base::Status {
    TRY(tool.coordination().sync(path));
    TRY_ASSIGN(stat, tool.coordination().exists(path));
    return base::ok();
  };
  TRY(client::retry_transient(tool.loop(), timeout, read));
  return static_cast<uint64_t>(stat.mzxid);
}

// Replaces intervals of the ranges with what the table has.
class IntervalCopy {
 public:
  IntervalCopy(TableReader& table, RangeWriter& writer, bool quorum, RecordSink replace)
      : table_(table), writer_(writer), quorum_(quorum), replace_(std::move(replace)) {}

  base::Status run(const model::Interval& keys) {
    TRY(writer_.begin_replace(keys.begin));
    table_.seek(keys.begin);
    bool passed_end = false, copy_failed = false;
    const auto add = [&](const Record& record) -> base::Status {
      passed_end = !keys.end.empty() && record.key >= keys.end;
      auto status = passed_end ? base::fail(base::Code::cancelled, "the interval is complete") : copy(record);
      copy_failed = !status;
      return status;
    };
    while (!passed_end && !table_.done() && keys.contains(table_.position())) {
      last_key_.clear();
      auto status = table_.read_partition(add, [this] { prepare_retry(); });
      table_failed_ = !status && !copy_failed;
      if (!status && !passed_end) return status;
      TRY(rewind());
    }
    return writer_.end_replace(keys.end);
  }
  // True if the error of run() is the cluster's, and says nothing about the backup's files.
  bool table_failed() const { return table_failed_; }

 private:
  base::Status copy(const Record& record) {
    TRY(rewind());
    if (record.key == last_key_) return base::ok();
    last_key_ = record.key;
    return replace_(record);
  }

  // Later changes make a quorum partition consistent, so it continues where it failed. A push partition must come from
  // one snapshot.
  void prepare_retry() {
    if (last_key_.empty()) return;
    if (quorum_) return table_.seek(last_key_);
    rewind_to_ = table_.position();
    last_key_.clear();
  }

  // What has been stored is compared with the new snapshot, and not stored again.
  base::Status rewind() {
    if (!rewind_to_) return base::ok();
    const auto begin = *std::exchange(rewind_to_, std::nullopt);
    TRY(writer_.finish());
    return writer_.begin_replace(begin);
  }

  TableReader& table_;
  RangeWriter& writer_;
  bool quorum_, table_failed_ = false;
  RecordSink replace_;
  std::string last_key_;
  std::optional<std::string> rewind_to_;
};

}  // namespace

base::Result<std::unique_ptr<RangeBackup>> RangeBackup::open(Directory& directory, Manifest& manifest,
                                                             const Manifest* base, const Options& options) {
  auto backup = std::make_unique<RangeBackup>(directory, manifest, options);
  TRY_ASSIGN(const auto saved, directory.progress());
  backup->resumed_ = saved && can_resume(*saved, manifest);
  const auto* start = backup->resumed_ ? &*saved : base;
  manifest.number = directory.next_range_number();
  manifest.depth = base != nullptr ? base->depth + 1 : 1;
  manifest.ranges = start != nullptr ? start->ranges : std::vector<Range>(1);
  manifest.positions = start != nullptr ? start->positions : "";
  manifest.repair_stamp = start != nullptr ? start->repair_stamp : 0;
  if (backup->resumed_) {
    manifest.base = saved->base;
    manifest.base_id = saved->base_id;
    manifest.depth = saved->depth;
    manifest.unread = saved->unread;
    manifest.puts = saved->puts;
    manifest.deletes = saved->deletes;
  }
  if (start == nullptr) return backup;
  if (options.read_base) forget_checksums(manifest);
  const RereadTimes times{manifest.started_ms, (base != nullptr ? base : start)->started_ms,
                          static_cast<uint64_t>(base::to_ms(options.reread_within))};
  TRY_ASSIGN(backup->damage_, drop_damaged_ranges(directory, manifest, times, options.progress));
  return backup;
}

RangeBackup::RangeBackup(Directory& directory, Manifest& manifest, const Options& options)
    : directory_(directory), folder_(*directory.folder()), manifest_(manifest), options_(options) {}

base::Status RangeBackup::scan(partc::Tool& tool, const client::MapPtr& map, TableReader& table) {
  if (std::exchange(resumed_, false))
    tool.report(base::Code::exists, "resuming backup " + std::to_string(manifest_.number) + " of table " + map->name);
  report_damage(tool);
  Meter meter(options_.progress, "read", 0);
  TRY(map->replication == model::Replication::quorum ? scan_quorum(tool, map, table, meter)
                                                     : scan_push(tool, map, table, meter));
  count_ranges(manifest_);
  return base::ok();
}

void RangeBackup::report_damage(partc::Tool& tool) {
  const auto damage = std::exchange(damage_, {});
  if (damage.empty()) return;
  for (size_t i = 0; i < std::min(damage.size(), kDamageLinesMax); i++)
    tool.report(base::Code::corrupt, "warning: " + damage[i].text);
  tool.report(base::Code::corrupt,
              "warning: backup " + std::to_string(manifest_.number) + " of table " + manifest_.table.name +
                  " replaces " + std::to_string(damage.size()) +
                  (damage.size() == 1 ? " damaged range" : " damaged ranges") +
                  " with records from the table; earlier backups stay damaged; list them with partc backup --verify " +
                  folder_.path());
}

base::Status RangeBackup::scan_quorum(partc::Tool& tool, const client::MapPtr& map, TableReader& table, Meter& meter) {
  TRY_ASSIGN(auto* client, tool.client());
  tool.loop().refresh_now();
  TRY_ASSIGN(const auto mark, partc::mark_table(tool, *client, map, options_.timeout));
  TRY_ASSIGN(const auto repair_stamp, read_repair_stamp(tool, map->name, options_.timeout));
  if (std::exchange(manifest_.repair_stamp, repair_stamp) != repair_stamp) manifest_.positions.clear();
  const auto now = proto::marks::cursor_at(mark, map->table);
  const auto before = proto::watch::parse_cursor(manifest_.positions);
  auto changed = before ? changed_keys(*before, now) : KeyIntervals(1);
  if (before && !changed.empty()) {
    TRY_ASSIGN(const auto changes, changes_until(*client, map, mark));
    if (changes) {
      TRY(checked(apply(*changes, true)));
      changed.clear();
    }
  }
  const auto positions = proto::watch::format_cursor(now);
  if (changed.empty()) manifest_.positions = positions;
  changed = subtract(changed, manifest_.unread);
  TRY(read_unread(table, meter));

  auto old_positions = std::exchange(manifest_.positions, positions);
  manifest_.unread = std::move(changed);
  auto status = read_unread(table, meter);
  const auto staging = options_.staging();
  if (status || staging || status.error() != staging.error() || !before) return status;
  // Every key has a value from the old positions or later, so the journals can supply the rest. In case they cannot,
  // this state is not saved.
  manifest_.positions = std::move(old_positions);
  manifest_.unread.clear();
  return base::ok();
}

base::Status RangeBackup::scan_push(partc::Tool& tool, const client::MapPtr& map, TableReader& table, Meter& meter) {
  TRY_ASSIGN(auto* client, tool.client());
  tool.loop().refresh_now();
  TRY_ASSIGN(const auto current, client::Rebalancer(tool.coordination(), tool.metadata()).map(map->name));
  if (current->table != map->table)
    return base::fail(base::Code::no_such_table, "table " + map->name + " was dropped while it was being read");
  // Records without versions cannot stand in for those with them.
  const auto now = push_positions(*client, *current, options_.versions ? "versions" : "");
  const auto before = proto::watch::parse_cursor(manifest_.positions);
  manifest_.unread =
      unite(before ? changed_keys(*before, now) : KeyIntervals(1), whole_partitions(manifest_.unread, now));
  manifest_.positions = proto::watch::format_cursor(now);
  return read_unread(table, meter);
}

// Empty if the journals no longer have the changes since the manifest's positions, or if they exceed the range size or
// the timeout.
base::Result<std::optional<ChangeSet>> RangeBackup::changes_until(client::Client& client, const client::MapPtr& map,
                                                                  const model::Mark& mark) {
  Feed feed(client, map, manifest_.positions, folder_.scratch_directory(), [] {});
  feed.end_at(mark);
  const auto full = [&] { return feed.received_bytes() > range_bytes(); };
  TRY(wait_for_feed(client.loop(), folder_, feed, options_.timeout, full));
  if (!feed.complete() || !feed.status()) return std::nullopt;
  return feed.take().changes;
}

base::Status RangeBackup::apply(const ChangeSet& changes, bool saves_progress) {
  if (!changes.empty()) TRY(checked(directory_.mark_unfinished(manifest_.number)));
  RangeWriter writer(folder_, manifest_, range_bytes(),
                     [&](const std::string&) { return saves_progress ? range_stored() : base::ok(); });
  const auto apply_change = [&](const Record& change) -> base::Status {
    const std::string key(change.key);
    if (!overlaps(manifest_.unread, {key, key + '\0'})) TRY(writer.apply(change));
    return folder_.tick();
  };
  TRY(changes.for_each(apply_change));
  return writer.finish();
}

base::Status RangeBackup::read_unread(TableReader& table, Meter& meter) {
  if (manifest_.unread.empty()) return base::ok();
  TRY(checked(directory_.mark_unfinished(manifest_.number)));
  const bool quorum = manifest_.table.replication == model::Replication::quorum;
  const auto wanted = manifest_.unread;
  const auto set_unread = [&](KeyIntervals keys) {
    manifest_.unread = std::move(keys);
    // The next backup must not rely on records that lack a replica.
    if (!table.skipped_servers().empty()) manifest_.positions.clear();
  };
  RangeWriter writer(folder_, manifest_, range_bytes(), [&](const std::string& key) -> base::Status {
    set_unread(keys_from(wanted, key));
    // A run stops only after it has stored something, so that each one gets further.
    auto staging = options_.staging();
    if (staging || manifest_.unread == wanted || manifest_.unread.empty()) return range_stored();
    TRY(directory_.save_progress(manifest_));
    return staging;
  });
  IntervalCopy copy(table, writer, quorum, [&](Record record) -> base::Status {
    meter.count();
    if (!options_.versions) record.version = {};
    TRY(writer.replace(record));
    return folder_.tick();
  });
  for (const auto& keys : wanted)
    if (auto status = copy.run(keys); !status) return copy.table_failed() ? status : checked(status);
  TRY(checked(writer.finish()));
  set_unread({});
  return checked(directory_.save_progress(manifest_));
}

base::Status RangeBackup::roll_forward(const ChangeSet& changes, const std::string& positions) {
  TRY(checked(apply(changes, true)));
  if (!positions.empty()) manifest_.positions = positions;
  count_ranges(manifest_);
  return base::ok();
}

base::Status RangeBackup::replay(client::Client& client, const client::MapPtr& map, const model::Mark& mark,
                                 uint64_t batch_bytes) {
  TRY_ASSIGN(auto from, proto::watch::parse_cursor(manifest_.positions));
  TRY(replay_journals(client, folder_, {map, std::move(from), batch_bytes, options_.timeout}, mark,
                      [this](const ChangeSet& changes) { return checked(apply(changes, false)); }));
  manifest_.positions = proto::watch::format_cursor(proto::marks::cursor_at(mark, map->table));
  count_ranges(manifest_);
  return base::ok();
}

base::Status RangeBackup::range_stored() {
  if (++unsaved_ranges_ * kSavesPerPass < manifest_.ranges.size()) return base::ok();
  unsaved_ranges_ = 0;
  return directory_.save_progress(manifest_);
}

// Damage that appears although all earlier files were read is in the new ones. On a full local disk, the files would
// take the space that an archive needs for its segments.
base::Status RangeBackup::checked(base::Status status) {
  if (status) return status;
  const auto code = status.error().code;
  found_damage_ = code == base::Code::corrupt;
  if (found_damage_ ? options_.read_base : code == base::Code::no_space && !folder_.remote())
    (void)directory_.remove_unused_files(manifest_.number, {});
  return status;
}

}  // namespace cantle::backup
