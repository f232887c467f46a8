#include "lib/store/journal/offline_log.h"

#include <algorithm>
#include <map>

#include "lib/common/wire/block.h"
#include "lib/store/disk/live_page.h"
#include "lib/store/disk/root.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/rows.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/quorum_log.h"

namespace cantle::store {

base::Status scan_offline(Disk& disk, std::function<base::Status(const Frame&, std::string_view)> frame,
                          const std::function<void(const DamagedPlace&, const std::optional<Frame>&)>& damage,
                          uint64_t applied, const JournalPosition& from) {
  JournalScan what;
  // Before the segments are read: a server that runs goes on.
  const auto page = LivePage::attach(disk);
  if (!page && page.error().code != base::Code::not_found) return base::fail(page.error());
  TRY_ASSIGN(const auto segments, list_segments(disk));
  what.durable = std::max(page ? (*page)->read().durable.sequence : 0, applied);
  if (segments.empty()) {
    if (what.durable > 1) damage({{}, {0, 0, what.durable}, "the journal is missing"}, std::nullopt);
    return base::ok();
  }
  what.start = {segments.front(), 0, 0};
  auto roots = Roots::read(disk);
  if (roots && roots->newest() != nullptr) {
    what.durable = std::max(what.durable, roots->newest()->head.sequence);
    what.start.segment = std::max(segments.front(), roots->newest()->oldest_segment);
  }
  if (from.segment >= what.start.segment && from.segment <= segments.back()) what.start = from;
  TRY_ASSIGN(auto first, disk.open(segment_path(what.start.segment), OpenMode::read));
  TRY_ASSIGN(what.segment_bytes, first->size());
  what.sync = false;
  what.frame = std::move(frame);
  what.damage = damage;
  TRY_ASSIGN(const auto end, scan_journal(disk, what));
  if (end.sequence < what.durable)  // there is not one good frame
    damage({what.start, {what.start.segment, 0, what.durable}, "the journal cannot be read"}, std::nullopt);
  return base::ok();
}

namespace {

// A quorum table's log, put together as recovery does it (cmd/partd/engine/replay.cc): from its row, and from
// where that says on in the journal.
struct LyingLog {
  model::CopyReport report;
  EpochTable epochs;
  model::Lsn applied;
  uint64_t begins = 0, from = 0, healed = 0;  // journal sequences

  // What is missing between two blocks, or what a place says nothing of.
  struct Missing {
    model::LogPoint after, upto;
    std::string place;
    bool doubt = false;
  };
  std::vector<Missing> missing;

  void take(const Frame& frame) {
    const auto& h = frame.header;
    if (frame.at.sequence < begins || frame.at.sequence < from) return;
    if (h.kind == model::BlockKind::seal) {
      report.promised = std::max(report.promised, h.epoch);
      report.highest = std::max(report.highest, h.epoch);
    } else if (h.kind == model::BlockKind::truncate) {
      if (h.prev_lsn < applied) return;
      report.end = before_of(h);
      epochs.cut(h.prev_lsn);
      std::erase_if(missing, [&](const Missing& m) { return !m.doubt && m.upto.lsn > h.prev_lsn; });
    } else if (model::is_log_block(h.kind) && h.last() > report.end.lsn) {
      if (report.end != before_of(h)) missing.push_back({report.end, before_of(h), "", false});
      end_in(h);
    } else if (model::is_mended(h.kind)) {
      mend(wire::of_mended(h));
    }
  }

  // A block whose header is readable, and follows, is the log's end all the same.
  void damage(const DamagedPlace& place, const std::optional<Frame>& whose) {
    if (place.to.sequence <= std::max(begins, from)) return;
    const auto kind = damage_to_log(report.partition, report.end, whose, place.to);
    if (kind == LogDamage::none) return;
    const auto text = to_string(place.from) + " to " + to_string(place.to) + ": " + place.what;
    const bool follows = kind == LogDamage::next_block;
    if (!follows && place.to.sequence >= healed) missing.push_back({{}, {}, text, true});
    if (kind == LogDamage::unknown) return;
    const auto& h = whose->header;
    if (!follows) missing.push_back({report.end, before_of(h), "", false});
    missing.push_back({before_of(h), point_of(h), text, false});
    end_in(h);
  }

 private:
  void end_in(const model::BlockHeader& h) {
    report.end = point_of(h);
    report.highest = std::max(report.highest, h.epoch);
    report.commit = std::max(report.commit, h.commit);
    epochs.note(h.epoch, h.first);
  }
  void mend(const model::BlockHeader& h) {
    const auto it = std::find_if(missing.begin(), missing.end(),
                                 [&](const Missing& m) { return !m.doubt && m.after == before_of(h); });
    if (it == missing.end()) return;
    it->after = point_of(h);
    if (it->after == it->upto) missing.erase(it);
  }
};

struct Lying {
  std::map<model::PartitionId, LyingLog> logs;
  uint64_t applied = 0;  // by the index, a journal sequence
};
base::Result<Lying> lying_logs(const std::string& dir, const Identity& identity, const std::string& prefix) {
  TRY_ASSIGN(auto index, open_lmdb(dir, {.write = false}));
  auto rows = index->reader();
  TRY(rows->renew());
  TRY_ASSIGN(const auto meta, read_meta(*rows));
  TRY_ASSIGN(const auto tenures, read_tenures(*rows));
  Lying lying;
  lying.applied = meta ? meta->applied.sequence : 0;
  for (const auto& row : tenures) {
    if (!row.quorum || row.state != RowState::live) continue;
    if (!prefix.empty() && to_string(row.partition).rfind(prefix, 0) != 0) continue;
    auto& log = lying.logs[row.partition];
    auto& r = log.report;
    r.server = identity.server;
    r.incarnation = identity.incarnation;
    r.table = row.table;
    r.partition = row.partition;
    r.region = row.region;
    r.assignment = row.assignment;
    r.state = "offline";
    r.end = row.applied;
    r.commit = std::max(row.quorum->commit, row.applied.lsn);
    r.promised = row.quorum->promised;
    r.highest = row.quorum->highest;
    r.whole = row.whole && !(meta && meta->rebuilding);
    log.epochs = EpochTable(row.quorum->epochs);
    log.epochs.cut(row.applied.lsn);
    log.applied = row.applied.lsn;
    log.begins = row.quorum->begins;
    log.healed = row.healed;
    log.from = row.quorum->from_sequence != 0 ? row.quorum->from_sequence : lying.applied;
  }
  return lying;
}

}  // namespace

base::Result<std::vector<OfflineLog>> read_offline_logs(Disk& disk, const std::string& index_dir,
                                                        const Identity& identity, const std::string& prefix) {
  TRY_ASSIGN(auto lying, lying_logs(index_dir, identity, prefix));
  auto& logs = lying.logs;
  const auto frame = [&](const Frame& f, std::string_view) -> base::Status {
    if (const auto it = logs.find(f.header.partition); it != logs.end()) it->second.take(f);
    return base::ok();
  };
  const auto damage = [&](const DamagedPlace& place, const std::optional<Frame>& whose) {
    for (auto& [partition, log] : logs) log.damage(place, whose);
  };
  TRY(scan_offline(disk, frame, damage, lying.applied));
  std::vector<OfflineLog> out;
  for (auto& [partition, log] : logs) {
    auto& r = log.report;
    r.epochs = log.epochs.starts();
    r.commit = std::min(r.commit, r.end.lsn);
    r.whole = r.whole && log.missing.empty();
    out.push_back({r, {}});
    for (const auto& m : log.missing)
      if (!m.place.empty()) out.back().damaged.push_back(m.place);
  }
  return out;
}

}  // namespace cantle::store
