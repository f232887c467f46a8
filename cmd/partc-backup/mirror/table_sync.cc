#include "cmd/partc-backup/mirror/table_sync.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "cmd/partc-backup/backup/files.h"
#include "lib/common/base/bytes.h"
#include "lib/common/daemon/output_file.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/copy/redis_table.h"
#include "lib/control/partc/json_line.h"
#include "lib/control/partc/pages.h"
#include "lib/redis/head.h"
#include "lib/redis/keys.h"
#include "lib/redis/presence.h"

namespace cantle::mirror {
namespace {

auto open_export(const std::string& path) {
  return daemon::OutputFile::open(path, storage::backup_file_mode(std::filesystem::path(path).parent_path()));
}

// The live records of a table in the order of their routing keys, one page at a time. Published Redis messages are
// omitted.
class TableRows {
 public:
  TableRows(client::Client& client, const model::Metadata& map, base::Duration timeout)
      : loop_(client.loop()),
        pages_(client::pages_of(client, timeout)),
        mapping_(model::key_mapping(map)),
        has_messages_(client::has_redis_pages(map)) {
    request_.table = map.name;
    request_.level = model::Level::linearizable;
    request_.backup = true;  // also reads a standby that is between two instants
  }

  // Moves to the first or next record.
  base::Status next() {
    for (position_++; done() && more_; position_ = 0) {
      loop_.refresh_now();
      TRY_ASSIGN(auto page, pages_(request_));
      rows_ = std::move(page.records);
      if (has_messages_) std::erase_if(rows_, [](const auto& row) { return respgate::is_message_key(row.key); });
      request_.cursor = std::move(page.cursor);
      more_ = !request_.cursor.empty();
    }
    if (done()) return base::ok();
    key_ = mapping_.routing_key(row().key);
    record_ = {key_, row().value, row().expires_ms.value_or(0)};
    return base::ok();
  }
  base::Status for_each(const std::function<base::Status(const TableRows&)>& visit) {
    for (;;) {
      TRY(next());
      if (done()) return base::ok();
      TRY(visit(*this));
    }
  }
  bool done() const { return position_ >= rows_.size(); }
  const model::ScanRecord& row() const { return rows_[position_]; }
  // Has no version, because versions differ between clusters.
  const client::RecordView* record() const { return done() ? nullptr : &record_; }

 private:
  io::Loop& loop_;
  client::PageSource pages_;
  const model::KeyMapping& mapping_;
  const bool has_messages_;
  model::ScanRequest request_;
  std::vector<model::ScanRecord> rows_;
  size_t position_ = 0;
  bool more_ = true;
  std::string key_;
  client::RecordView record_;
};

// Without timelines, a recovered partition reuses LSNs, but in a later epoch.
bool was_mirrored(const proto::watch::Cursor& mark, std::string_view key, const model::Version& version) {
  const auto range = std::ranges::partition_point(
      mark.positions, [&](const auto& p) { return !p.keys.end.empty() && p.keys.end <= key; });
  return proto::marks::includes(mark, key, version) &&
         (range->epoch.value == 0 || model::quorum_epoch(version) <= range->epoch);
}

}  // namespace

bool same_kind(const model::Metadata& a, const model::Metadata& b) {
  return a.replication == b.replication && a.keyspace == b.keyspace && &model::key_mapping(a) == &model::key_mapping(b);
}

bool continues(const backup::SegmentTable& entry, const model::Mark& mark) {
  const auto cursor = proto::watch::parse_cursor(entry.cursor);
  return cursor && !proto::watch::diverged(*cursor, mark);
}

base::Result<bool> is_empty(client::Client& client, const model::Metadata& map, base::Duration timeout) {
  TableRows rows(client, map, timeout);
  TRY(rows.next());
  while (!rows.done() && respgate::is_presence_key(rows.row().key)) TRY(rows.next());
  return rows.done();
}

base::Status find_differences(client::Client& source, client::Client& target, const model::Metadata& map,
                              const backup::RecordSink& sink, base::Duration timeout, const backup::Tick& tick) {
  TableRows wanted(source, map, timeout), found(target, map, timeout);
  TRY(wanted.next());
  TRY(found.next());
  while (!wanted.done() || !found.done()) {
    TRY_ASSIGN(const auto consumed, client::write_difference(wanted.record(), found.record(), sink));
    if (consumed.wanted) TRY(wanted.next());
    if (consumed.found) TRY(found.next());
    TRY(tick());
  }
  return base::ok();
}

base::Result<uint64_t> export_changed(client::Client& client, const model::Metadata& map, const std::string& cursor,
                                      const std::string& path, base::Duration timeout) {
  const auto mark = proto::watch::parse_cursor(cursor);
  const bool known = mark && mark->table == map.table;
  TRY_ASSIGN(const auto file, open_export(path));
  const auto write = backup::file_writer(file->fd(), path);
  uint64_t records = 0, bytes = 0;
  const auto changed = [&](const TableRows& at) {
    return !known || !was_mirrored(*mark, at.record()->key, at.row().version);
  };
  std::set<respgate::TreeId> trees;
  const auto note_tree = [&](const TableRows& at) {
    if (const auto tree = respgate::top_of_stored(at.row().key, at.row().value).tree; tree != 0 && changed(at))
      trees.insert(tree);
    return base::ok();
  };
  if (known && client::has_redis_pages(map)) TRY(TableRows(client, map, timeout).for_each(note_tree));
  const auto save = [&](const TableRows& at) -> base::Status {
    const auto& row = at.row();
    if (respgate::is_presence_key(row.key)) return base::ok();
    if (!changed(at) && !trees.contains(respgate::tree_of_stored(row.key, row.value))) return base::ok();
    std::string line;
    const auto [point, name] = model::split_point_key(model::dimensions(map.keyspace), row.key);
    partc::write_json_line(name, point, row.value, row.expires_ms.value_or(0), false, &line);
    records++;
    return write(std::exchange(bytes, bytes + line.size()), line);
  };
  TRY(TableRows(client, map, timeout).for_each(save));
  if (records != 0) TRY(file->commit());
  return records;
}

base::Result<uint64_t> export_deleted(client::Client& old, client::Client& promoted, const model::Metadata& map,
                                      const std::string& promotion, const std::string& path, base::Duration timeout) {
  TRY_ASSIGN(const auto mark, proto::watch::parse_cursor(promotion));
  TRY_ASSIGN(const auto file, open_export(path));
  const auto write = backup::file_writer(file->fd(), path);
  uint64_t keys = 0, bytes = 0;
  TableRows kept(old, map, timeout);
  TRY(kept.next());
  const auto save = [&](const TableRows& at) -> base::Status {
    const auto key = at.record()->key;
    while (!kept.done() && kept.record()->key < key) TRY(kept.next());
    if ((!kept.done() && kept.record()->key == key) || !respgate::database_of(at.row().key) ||
        !was_mirrored(mark, key, at.row().version))
      return base::ok();
    const auto line = base::escape(at.row().key) + "\n";
    keys++;
    return write(std::exchange(bytes, bytes + line.size()), line);
  };
  TRY(TableRows(promoted, map, timeout).for_each(save));
  if (keys != 0) TRY(file->commit());
  return keys;
}

}  // namespace cantle::mirror
