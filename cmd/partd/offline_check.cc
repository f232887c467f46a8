// verify, dump-journal and report: what stands in a data directory, checked and shown.
#include <algorithm>
#include <map>
#include <set>

#include "cmd/partd/engine/index/txn_rows.h"
#include "cmd/partd/offline.h"
#include "lib/common/base/newer_format.h"
#include "lib/control/coord/recovery_text.h"
#include "lib/store/disk/data_dir.h"
#include "lib/store/disk/live_page.h"
#include "lib/store/disk/root.h"
#include "lib/store/index/direct_reader.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/rows.h"
#include "lib/store/journal/offline_log.h"
#include "lib/common/wire/block.h"

namespace cantle::partd {

base::Result<store::ContentHash> content_of(store::DirectReader& reader, const store::TenureId& id);

namespace {

std::string_view op_word(model::Op op) {
  switch (op) {
    case model::Op::put: return "put";
    case model::Op::del: return "del";
    case model::Op::txn_put: return "txn_put";
    case model::Op::txn_del: return "txn_del";
    case model::Op::fence: return "fence";
    case model::Op::none: break;
  }
  return "none";
}

std::string_view kind_word(model::BlockKind kind) {
  switch (kind) {
    case model::BlockKind::data: return "data";
    case model::BlockKind::epoch_start: return "epoch-start";
    case model::BlockKind::cut: return "cut";
    case model::BlockKind::uncut: return "uncut";
    case model::BlockKind::seal: return "seal";
    case model::BlockKind::truncate: return "truncate";
    case model::BlockKind::divide: return "divide";
    case model::BlockKind::root_image: return "root-image";
    case model::BlockKind::merge: return "merge";
    case model::BlockKind::mended_data: return "mended-data";
    case model::BlockKind::mended_epoch_start: return "mended-epoch-start";
    case model::BlockKind::mended_cut: return "mended-cut";
    case model::BlockKind::mended_uncut: return "mended-uncut";
  }
  return "?";
}

// What verify found, a line each.
class Findings {
 public:
  explicit Findings(daemon::Format format) : out_(format, {"where", "what"}) {}
  void add(const std::string& where, const std::string& what) { out_.row({where, what}); }
  size_t count() const { return out_.rows(); }

 private:
  daemon::Printer out_;
};

void verify_roots(store::Disk& disk, Findings& findings) {
  auto roots = store::Roots::read(disk);
  if (!roots) return findings.add(std::string(store::kRootPath), roots.error().text);
  if (roots->newest() != nullptr) return;
  // Before the first checkpoint there is none.
  const auto bytes = disk.read_whole(store::kRootPath, 2 * store::kRootSlot);
  if (bytes && bytes->find_first_not_of('\0') != std::string::npos)
    findings.add(std::string(store::kRootPath), "both superblocks are damaged");
}

// A block that does not continue the previous one of its partition.
struct ChainBreak {
  model::PartitionId partition;
  uint64_t previous = 0;  // journal sequence
  std::string where, what;
};

// A log starts again when a replica returns to the server or is refilled from a snapshot.
void ignore_former_logs(std::vector<ChainBreak>& breaks, const std::vector<store::TenureRow>& rows) {
  std::map<model::PartitionId, uint64_t> begins;
  for (const auto& row : rows)
    begins[row.partition] = std::max(begins[row.partition], row.quorum ? row.quorum->begins : row.begins.value_or(0));
  std::erase_if(breaks,
                [&](const auto& b) { return !begins.contains(b.partition) || b.previous < begins[b.partition]; });
}

// Frames, checksums, records, and each log's chain.
base::Status verify_journal(store::Disk& disk, Findings& findings,
                            std::map<model::PartitionId, model::LogPoint>& ends, std::vector<ChainBreak>& breaks) {
  std::map<model::PartitionId, uint64_t> sequences;
  const auto frame = [&](const store::Frame& f, std::string_view payload) -> base::Status {
    const auto& h = f.header;
    if (h.kind == model::BlockKind::truncate) {
      const auto it = ends.find(h.partition);
      if (it != ends.end() && it->second.lsn > h.prev_lsn) it->second = before_of(h);
    }
    if (!model::is_log_block(h.kind)) return base::ok();
    const auto where = "journal " + to_string(f.at);
    if (h.kind != model::BlockKind::data) {
      if (h.records != 1) findings.add(where, "a block without records spans more than one LSN");
    } else if (auto ok = wire::check_quorum_records(payload); !ok)
      findings.add(where, ok.error().text);
    else if (ok->records != h.records)
      findings.add(where, "the header says " + std::to_string(h.records) + " records, the payload has " +
                              std::to_string(ok->records));
    if (auto it = ends.find(h.partition);
        it != ends.end() && h.first.value != 1 && (it->second.lsn != h.prev_lsn || it->second.crc != h.prev_crc))
      breaks.push_back({h.partition, sequences[h.partition], where,
                        "the log of partition " + to_string(h.partition) + " is not contiguous: LSN " +
                            to_string(h.first) + " follows " + to_string(it->second.lsn)});
    sequences[h.partition] = f.at.sequence;
    ends[h.partition] = point_of(h);
    return base::ok();
  };
  const auto damage = [&](const store::DamagedPlace& place, const std::optional<store::Frame>& whose) {
    findings.add("journal " + to_string(place.from),
                 place.what + (whose ? ", a block of partition " + to_string(whose->header.partition) : ""));
    if (whose)
      ends.erase(whose->header.partition);
    else
      ends.clear();
  };
  return store::scan_offline(disk, frame, damage);
}

// The sums that the index keeps, against those of the records it has.
base::Status verify_index(const Offline& what, bool compare, Findings& findings,
                          const std::map<model::PartitionId, model::LogPoint>& ends, std::vector<ChainBreak>& breaks) {
  const auto dir = what.index_dir.empty() ? what.data_dir + "/" + std::string(store::kIndexDir) : what.index_dir;
  if (const auto pages = compare ? store::audit_index(dir) : base::ok(); !pages)
    return findings.add(dir, pages.error().text), base::ok();
  auto reader = store::DirectReader::open(what.data_dir, what.index_dir);
  if (!reader && base::is_newer_format(reader.error())) return base::fail(reader.error());
  if (!reader) return findings.add(dir, reader.error().text), base::ok();
  TRY((*reader)->refresh());
  TRY_ASSIGN(const auto tenures, (*reader)->tenures());
  std::map<store::TenureId, store::ContentHash> kept;
  std::set<store::TenureId> unknown;
  TRY_ASSIGN(auto index, store::open_lmdb(dir, {.write = false}));
  auto rows = index->reader();
  TRY(rows->renew());
  TRY_ASSIGN(const auto extents, store::read_extents(*rows));
  TRY_ASSIGN(const auto copies, store::read_tenures(*rows));
  ignore_former_logs(breaks, copies);
  {
    TRY_ASSIGN(const auto cursor, rows->cursor(store::Db::series));
    TRY_ASSIGN(auto row, cursor->seek(""));
    while (row) {
      TRY(store::decode_series_row(row->value));
      TRY_ASSIGN(row, cursor->next());
    }
  }
  TRY(store::each_txn_row(*rows, "", [](std::string_view, model::ExtentId, const model::RecordView&) { return true; }));
  std::set<model::ExtentId> filling;  // beside the copy whose place they are to take
  for (const auto& row : copies)
    if (row.refill) filling.insert(row.refill->extent);
  for (const auto& [id, extent] : extents)
    for (const auto& piece : extent.pieces) {
      if (filling.contains(id)) continue;
      const store::TenureId owner{piece.partition, piece.assignment};
      if (!piece.counts.all) unknown.insert(owner);
      auto& sum = kept[owner];
      sum.records += piece.counts.records;
      sum.tombstones += piece.counts.tombstones;
      sum.record_count += piece.counts.record_count;
      sum.tombstone_count += piece.counts.tombstone_count;
      sum.bytes += piece.counts.bytes;
    }
  rows.reset();
  for (const auto& t : tenures) {
    const auto where = "index, partition " + to_string(t.id.partition);
    if (auto end = ends.find(t.id.partition);
        t.state == store::TenureState::live && end != ends.end() &&
        t.applied.lsn > std::max(end->second.lsn, t.log_start.lsn))
      findings.add(where,
                   "applied LSN " + to_string(t.applied.lsn) + " is past the journal's " + to_string(end->second.lsn));
    if (!t.whole) findings.add(where, "records may be missing: this replica must be compared with all others");
    auto sum = content_of(**reader, t.id);
    if (!sum)
      findings.add(where, sum.error().text);
    else if (compare && !unknown.contains(t.id) && !(*sum == kept[t.id]))
      findings.add(where, "the records do not match the stored checksums");
  }
  return base::ok();
}

}  // namespace

base::Result<int> verify(const Offline& what) {
  store::RealDisk disk(what.data_dir);
  TRY_ASSIGN(const auto identity, store::DataDir::read(disk));
  // While a server runs the index changes under the comparison: only what does not is looked at.
  const auto lock = disk.lock("id.lock");
  Findings findings(what.format);
  std::map<model::PartitionId, model::LogPoint> ends;
  if (const auto roots = store::Roots::read(disk); !roots && base::is_newer_format(roots.error()))
    return base::fail(roots.error());
  verify_roots(disk, findings);
  std::vector<ChainBreak> breaks;
  TRY(verify_journal(disk, findings, ends, breaks));
  if (!lock) ends.clear();
  if (const auto index = verify_index(what, lock.has_value(), findings, ends, breaks); !index) {
    if (index.error().code != base::Code::corrupt) return base::fail(index.error());
    findings.add("index", index.error().text);
  }
  for (const auto& b : breaks) findings.add(b.where, b.what);
  if (findings.count() == 0 && what.format == daemon::Format::table)
    daemon::print_line("server " + identity.server.name + ": no problems found" +
                       (lock ? "" : " (checksums were not compared because the server is running)"));
  return findings.count() == 0 ? 0 : 2;
}

base::Result<int> dump_journal(const Offline& what) {
  store::RealDisk disk(what.data_dir);
  daemon::Printer out(what.format, {"at", "group", "kind", "partition", "epoch", "first", "last", "bytes", "key", "op",
                                    "version", "value_bytes"});
  using daemon::Cell;
  const auto frame = [&](const store::Frame& f, std::string_view payload) -> base::Status {
    const auto& h = f.header;
    if (!what.partition.empty() && to_string(h.partition).rfind(what.partition, 0) != 0) return base::ok();
    // Of a truncate: the last LSN that it kept.
    const auto last = h.kind == model::BlockKind::truncate ? h.prev_lsn : h.last();
    out.row({to_string(f.at), f.group, kind_word(h.kind), to_string(h.partition), h.epoch.value, h.first.value,
             last.value, h.length, daemon::Missing{}, daemon::Missing{}, daemon::Missing{}, daemon::Missing{}});
    if (!what.records || h.kind != model::BlockKind::data) return base::ok();
    wire::RecordReader in(payload);
    model::RecordView r;
    for (uint64_t lsn = h.first.value; in.next(r); lsn++)
      out.row({to_string(f.at), f.group, "record", to_string(h.partition), h.epoch.value, lsn, lsn, daemon::Missing{},
               daemon::Bytes{std::string(r.key)}, op_word(r.op), to_string(r.version), r.value.size()});
    return in.status();
  };
  size_t damaged = 0;
  const auto damage = [&](const store::DamagedPlace& place, const std::optional<store::Frame>&) {
    damaged++;
    out.row({to_string(place.from), daemon::Missing{}, "damaged", daemon::Missing{}, daemon::Missing{},
             daemon::Missing{}, daemon::Missing{}, daemon::Missing{}, daemon::Bytes{place.what}, daemon::Missing{},
             daemon::Missing{}, daemon::Missing{}});
  };
  TRY(store::scan_offline(disk, frame, damage));
  return damaged == 0 ? 0 : 2;
}

// --- report -----------------------------------------------------------------------------------------------------

base::Result<int> report(const Offline& what) {
  store::RealDisk disk(what.data_dir);
  TRY_ASSIGN(const auto identity, store::DataDir::read(disk));
  const auto lock = disk.lock("id.lock");
  if (!lock)
    return base::fail(base::Code::conflict,
                      "a server is running on " + what.data_dir + "; use zkctl quorum show to query it");
  const auto dir = what.index_dir.empty() ? what.data_dir + "/" + std::string(store::kIndexDir) : what.index_dir;
  TRY_ASSIGN(const auto logs, store::read_offline_logs(disk, dir, identity, what.partition));
  const bool people = what.format == daemon::Format::table;  // the form that zkctl reads
  daemon::Printer out(people ? daemon::Format::tsv : what.format,
                      {"partition", "assignment", "epoch", "lsn", "commit", "promised", "whole", "damaged"});
  for (const auto& [r, damaged] : logs) {
    std::string places;
    for (const auto& place : damaged) {
      if (people) daemon::print_line("# damaged: journal " + place);
      places += (places.empty() ? "" : "; ") + place;
    }
    if (people)
      daemon::print_line(coord::report_text(r));
    else
      out.row({to_string(r.partition), to_string(r.assignment), r.end.epoch.value, r.end.lsn.value, r.commit.value,
               r.promised.value, r.whole, places});
  }
  return logs.empty() ? 3 : 0;
}

}  // namespace cantle::partd
