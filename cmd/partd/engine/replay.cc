#include "cmd/partd/engine/replay.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/recovery.h"
#include "lib/common/wire/block.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockKind;

namespace {

// What a lost index is rebuilt from: the newest list of tenures in the journal, and the divides and merges.
struct Lineage {
  std::vector<TenureRow> tenures;
  std::map<model::PartitionId, DivideNote> divides;    // by parent
  std::map<model::PartitionId, MergeNote> merges;      // by each of the two
  std::map<model::PartitionId, model::LogPoint> ends;  // of logs that have no tenure any more
  std::set<model::PartitionId> broken;                 // their logs are not whole
  // Whose the key is now that was that partition's.
  model::PartitionId heir(model::PartitionId partition, std::string_view key) const {
    for (;;) {
      if (const auto d = divides.find(partition); d != divides.end())
        partition = key < d->second.point ? d->second.low.partition : d->second.high.partition;
      else if (const auto m = merges.find(partition); m != merges.end())
        partition = m->second.target.partition;
      else
        return partition;
    }
  }
  // Does all of the log stand in the journal, up to there?
  bool whole_to(const model::PartitionId& partition, const model::LogPoint& at) const {
    const auto end = ends.find(partition);
    return !broken.contains(partition) && (end == ends.end() ? model::LogPoint{} : end->second) == at;
  }
};

base::Result<Lineage> read_lineage(Disk& disk, const JournalScan& base_scan) {
  Lineage lineage;
  std::vector<TenureRow> gathering;
  uint32_t next_part = 0;
  JournalScan scan = base_scan;
  scan.damage = [](const DamagedPlace&, const std::optional<Frame>&) {};
  scan.frame = [&](const Frame& frame, std::string_view payload) -> base::Status {
    if (frame.header.kind == BlockKind::divide) {
      if (auto note = decode_note(payload)) lineage.divides[note->parent] = std::move(*note);
    } else if (frame.header.kind == BlockKind::merge) {
      if (auto note = decode_merge_note(payload))
        lineage.merges[note->low.partition] = lineage.merges[note->high.partition] = std::move(*note);
    } else if (frame.header.kind == BlockKind::root_image) {
      auto image = decode_image(payload);
      if (!image || !image->has_tenures) return ok();
      if (image->part == 0) {
        gathering.clear();
        next_part = 0;
      }
      if (image->part != next_part) return ok();
      next_part++;
      std::move(image->tenures.begin(), image->tenures.end(), std::back_inserter(gathering));
      if (next_part == image->parts) lineage.tenures = std::move(gathering);
    }
    return ok();
  };
  TRY(scan_journal(disk, scan));
  return lineage;
}

// A note that no divide writes, though its checksum is right: what it makes of the parent would be no copies.
// `parent` is null in a rebuild, which knows only the children.
base::Status check_note(const Log* parent, const DivideNote& note) {
  const auto bad = [&](const char* why) {
    return base::fail(Code::corrupt, "journal: the split of partition " + to_string(note.parent) + " " + why);
  };
  if (parent != nullptr) {
    if (!parent->row().interval.contains(note.point) || note.point == parent->row().interval.begin)
      return bad("has a split point outside the partition");
    if (note.log.has_value() != (parent->quorum() != nullptr)) return bad("has the wrong replication mode");
  }
  if (note.low.partition == note.parent || note.high.partition == note.parent ||
      note.low.partition == note.high.partition)
    return bad("does not have two distinct children");
  if (!note.log) return ok();
  const auto& epochs = note.log->epochs;
  for (size_t n = 0; n < epochs.size(); n++)
    if (epochs[n].first > note.at.lsn ||
        (n > 0 && (epochs[n].epoch <= epochs[n - 1].epoch || epochs[n].first <= epochs[n - 1].first)))
      return bad("has an invalid epoch history");
  return ok();
}
base::Status check_note(const Log& low, const Log& high, const MergeNote& note) {
  const auto bad = [&](const char* why) {
    return base::fail(Code::corrupt, "journal: the merge of partitions " + to_string(note.low.partition) + " and " +
                                         to_string(note.high.partition) + " " + why);
  };
  if (low.row().table != high.row().table || low.row().interval.end.empty() ||
      low.row().interval.end != high.row().interval.begin)
    return bad("joins partitions that are not adjacent");
  const auto& target = note.target;
  if (target.partition.none() || target.assignment.none() || target.partition == note.low.partition ||
      target.partition == note.high.partition)
    return bad("has an invalid target");
  if ((low.quorum() != nullptr) != (high.quorum() != nullptr)) return bad("mixes push and quorum logs");
  return ok();
}

}  // namespace

// One recovery: the state that only replay needs.
class Replay {
 public:
  explicit Replay(const ReplayParts& engine) : e_(engine), rebuild_(engine.report.index_rebuilt) {}

  base::Status run();

 private:
  base::Status rebuild_rows();
  base::Status frame(const Frame& frame, std::string_view payload);
  base::Status make_room();
  base::Status data(const Frame& frame, std::string_view payload);
  base::Status quorum(Log& log, const Frame& frame, std::string_view payload);
  base::Status quorum_before(Log& log, const Frame& frame);
  base::Status quorum_block(Log& log, const Frame& frame, std::string_view payload);
  base::Status quorum_end(Log& log, const model::LogPoint& at);
  void quorum_damage(Log& log, const DamagedPlace& place, const std::optional<Frame>& whose);
  void follow(const Frame& frame, std::string_view payload);
  base::Status divide(const DivideNote& note, const JournalPosition& at);
  base::Status merge(const MergeNote& note, const JournalPosition& at);
  void begun_lost(Log& log, const model::LogPoint& start, const DivideLog* as, bool whole);
  void damage(const DamagedPlace& place, const std::optional<Frame>& whose);
  void doubt(Log& log, uint64_t sequence);
  base::Status settle();
  base::Status doubt_parents(WriteTxn& txn);
  base::Status keep_lost_end(JournalPosition& end);
  base::Status remember(const JournalPosition& end);
  JournalScan scan();
  JournalPosition start_of_scan() const;

  ReplayParts e_;
  bool rebuild_;
  Lineage lineage_;
  std::map<model::PartitionId, model::LogPoint> promised_;  // rebuild: where the list of tenures saw each log
  bool doubted_ = false;
  std::map<model::PartitionId, JournalPosition> starts_;      // where each quorum log is read from
  std::map<model::PartitionId, std::vector<TailBlock>> cut_;  // blocks before it that may have been cut
  SegmentFiles files_{e_.env.disk, 1};  // for values that stay in the journal
};

// Where the index stands, or before it, where a quorum table's log has something that is not in the index yet.
JournalPosition Replay::start_of_scan() const {
  if (rebuild_) return {};
  JournalPosition start = e_.catalog.index_applied();
  for (const auto& [partition, log] : e_.catalog.live())
    for (const auto& at : needs_of(log->row())) start = std::min(start, at);
  return start;
}

JournalScan Replay::scan() {
  JournalScan scan;
  scan.start = start_of_scan();
  scan.segment_bytes = e_.env.config.segment_bytes;
  scan.group_bytes_max = e_.env.config.group_bytes_max;
  const Root* root = e_.superblock.roots().newest();
  scan.durable = std::max({root == nullptr ? 0 : root->head.sequence, e_.catalog.index_applied().sequence,
                           e_.env.live == nullptr ? 0 : e_.env.live->durable_before()});
  scan.frame = [this](const Frame& f, std::string_view payload) { return frame(f, payload); };
  scan.damage = [this](const DamagedPlace& place, const std::optional<Frame>& whose) { damage(place, whose); };
  return scan;
}

base::Status Replay::run() {
  const auto started = e_.env.clock.now();
  TRY_ASSIGN(const auto segments, list_segments(e_.env.disk));
  for (const uint64_t n : segments) e_.segments.add_segment(n);
  if (rebuild_) TRY(rebuild_rows());
  for (const auto& [partition, log] : e_.catalog.live())
    if (const auto& row = log->row().quorum)
      starts_[partition] = rebuild_                  ? JournalPosition{}
                           : row->from_sequence != 0 ? row->from()
                                                     : e_.catalog.index_applied();
  TRY_ASSIGN(auto end, scan_journal(e_.env.disk, scan()));
  e_.memtable.overlay().settle();
  // The index may hold something newer that lay in a block we cannot read.
  if (!e_.report.damaged.empty() || rebuild_) e_.memtable.distrust();
  if (end.sequence == 0) end = kBeginning;
  const bool there = e_.segments.all().contains(end.segment);
  if (!there && end.sequence > 1) {  // the segment of the end is gone: never write under a number that readers may know
    const uint64_t last = segments.empty() ? 0 : segments.back();
    end = {std::max(end.segment, last) + 1, 0, end.sequence};
  }
  const Root* root = e_.superblock.roots().newest();
  e_.report.clean = root != nullptr && root->clean && root->head == end;
  TRY(keep_lost_end(end));
  if (!e_.report.damaged.empty()) TRY(remember(end));
  TRY_ASSIGN(auto tail, finish_tail(e_.env.disk, end, e_.env.config.segment_bytes, e_.env.config.group_bytes_max));
  if (tail.zeroed > 0) {
    e_.report.torn_bytes = tail.zeroed;
    base::log(base::Level::notice, "journal-tail-cut",
              {{"segment", end.segment}, {"offset", end.offset}, {"bytes", tail.zeroed}});
  }
  e_.segments.erase_after(end.segment);
  e_.segments.add_segment(end.segment);
  e_.log_reader.recovered(end);
  TRY(settle());
  e_.journal.start(end, tail.file, tail.ready);
  e_.report.took = e_.env.clock.now() - started;
  return ok();
}

// No peer need have what the end of a journal on every replica was, and its bytes are about to be written over. S65: a
// full disk is no reason not to start, nor to write over them.
base::Status Replay::keep_lost_end(JournalPosition& end) {
  if (e_.report.damaged.empty() || !is_lost_end(e_.report.damaged.back(), end)) return ok();
  auto kept = keep_lost_tail(e_.env.disk, e_.report.damaged.back().from, e_.env.config.segment_bytes,
                             e_.env.config.group_bytes_max, e_.env.clock.wall_ms());
  if (kept && !kept->empty()) base::log(base::Level::warn, "journal-end-kept", {{"file", *kept}});
  if (kept) return ok();
  if (kept.error().code != Code::no_space)
    return base::fail(std::move(kept).error().wrap("saving the damaged end of the journal in the trash"));
  TRY_ASSIGN(const auto behind,
             behind_lost_tail(e_.env.disk, end, e_.env.config.segment_bytes, e_.env.config.group_bytes_max));
  const uint64_t segments = behind.segment - end.segment;
  e_.report.left_bytes = segments * e_.env.config.segment_bytes + behind.offset - end.offset;
  base::log(base::Level::error, "journal-end-left",
            {{"segment", end.segment},
             {"offset", end.offset},
             {"bytes", e_.report.left_bytes},
             {"why", "the trash has no room for the damaged end of the journal: " + to_string(kept.error())}});
  end = behind;
  return ok();
}

// What showed that a damaged place is no torn tail may lie in the torn tail itself, and is about to be zeroed: a root
// says it from now on. Else the next recovery would end at the damage, and cut what this one found behind it.
base::Status Replay::remember(const JournalPosition& end) {
  const Root* newest = e_.superblock.roots().newest();
  if (newest != nullptr && newest->head.sequence >= end.sequence) return ok();
  const Root root = e_.superblock.next_root(end);
  TRY(write_root(e_.env.disk, root));
  e_.superblock.root_written(root);
  return ok();
}

base::Status Replay::frame(const Frame& frame, std::string_view payload) {
  const auto& h = frame.header;
  e_.report.frames++;
  e_.report.bytes += h.length;
  const bool reshapes =
      (h.kind == BlockKind::divide || h.kind == BlockKind::merge) && e_.catalog.index_applied() <= frame.at;
  if (Log* log = e_.catalog.find_log(h.partition); log != nullptr && log->quorum() && !reshapes)
    return quorum(*log, frame, payload);
  if (frame.at < e_.catalog.index_applied()) {  // read for a quorum table's log; all of this is in the index
    e_.memtable.note_frame(frame);
    return ok();
  }
  switch (h.kind) {
    case BlockKind::data: TRY(data(frame, payload)); break;
    case BlockKind::divide: {
      auto note = decode_note(payload);
      if (!note) return base::fail(std::move(note).error().wrap("journal: divide block at " + to_string(frame.at)));
      TRY(divide(*note, frame.at));
      break;
    }
    case BlockKind::merge: {
      auto note = decode_merge_note(payload);
      if (!note) return base::fail(std::move(note).error().wrap("journal: merge block at " + to_string(frame.at)));
      TRY(merge(*note, frame.at));
      break;
    }
    case BlockKind::root_image:
      if (auto image = decode_image(payload); image && image->has_tenures) e_.checkpoints.found_image(frame.at.segment);
      break;
    case BlockKind::seal:
    case BlockKind::truncate:
    case BlockKind::epoch_start:
    case BlockKind::cut:
    case BlockKind::uncut:
    case BlockKind::mended_data:
    case BlockKind::mended_epoch_start:
    case BlockKind::mended_cut:
    case BlockKind::mended_uncut: break;
  }
  e_.memtable.take_durable(frame, payload, nullptr, nullptr);
  return make_room();
}

// Half of the bound is the running engine's; here nothing else is in the way.
base::Status Replay::make_room() {
  if (e_.memtable.active_bytes() >= e_.env.config.overlay_bytes / 8 * 7 ||
      e_.memtable.backlog() >= e_.memtable.backlog_max() / 8 * 7)
    TRY(e_.applier.apply_now());
  return ok();
}

base::Status Replay::data(const Frame& frame, std::string_view payload) {
  const auto& h = frame.header;
  Log* log = e_.catalog.find_log(h.partition);
  if (log == nullptr) {
    rebuild_ ? follow(frame, payload) : e_.memtable.note_dropped(frame);
    return ok();
  }
  if (rebuild_ && frame.at.sequence < log->row().begins) return ok();
  const bool fresh = h.first.value == 1 && h.prev_epoch.value == 0 && h.prev_crc == 0;
  if (rebuild_ && fresh) log->replay_restart();  // a later tenure's log begins
  if (h.last() <= log->end().lsn) return ok();
  if (before_of(h) != log->end()) doubt(*log, frame.at.sequence);
  log->replay_block(h);
  e_.report.records += h.records;
  TRY_ASSIGN(const auto file, files_.open(frame.at.segment));
  e_.memtable.take_durable(frame, payload, log, file);
  return ok();
}

// A quorum table's log: as QuorumTails::quorum_durable() has it, once it is known to follow.
base::Status Replay::quorum(Log& log, const Frame& frame, std::string_view payload) {
  auto& q = *log.quorum();
  const auto& h = frame.header;
  if (frame.at.sequence < q.begins()) {  // of an older tenure
    e_.memtable.note_frame(frame);
    return ok();
  }
  if (frame.at < starts_.at(log.row().partition)) return quorum_before(log, frame);
  if (is_log_block(h.kind)) {
    TRY(quorum_block(log, frame, payload));
  } else if (h.kind == BlockKind::seal) {
    q.seal(h.epoch);
    e_.tails.quorum_durable(log, frame, "", nullptr);
  } else if (h.kind == BlockKind::truncate) {
    if (h.prev_lsn < q.tail().visible().lsn) {  // what is committed is never cut: something is wrong with the journal
      doubt(log, frame.at.sequence);
      e_.memtable.note_frame(frame);
      return ok();
    }
    q.replay_truncate(before_of(h));
    e_.tails.quorum_durable(log, frame, "", nullptr);
  } else if (model::is_mended(h.kind)) {
    e_.tails.quorum_durable(log, frame, std::string(payload), nullptr);
  } else {
    e_.memtable.note_frame(frame);
  }
  return make_room();
}

// What stands before the place where this log is to be read from, and is read for another's: only the journal's index
// learns of it, and of what was cut there, the trash.
base::Status Replay::quorum_before(Log& log, const Frame& frame) {
  auto& q = *log.quorum();
  const auto& h = frame.header;
  e_.memtable.note_frame(frame);
  if (!is_log_block(h.kind) && h.kind != BlockKind::truncate) return ok();
  auto& blocks = cut_[log.row().partition];
  q.locator().add(frame);
  if (is_log_block(h.kind)) {
    const auto cut = log.row().quorum->cut();
    if (cut.sequence == 0 || frame.at < cut) return ok();
    TailBlock block;
    block.frame = frame;
    TRY_ASSIGN(block.file, files_.open(frame.at.segment));
    blocks.push_back(std::move(block));
    return ok();
  }
  const auto first = std::find_if(blocks.begin(), blocks.end(),
                                  [&](const TailBlock& b) { return b.frame.header.last() > h.prev_lsn; });
  std::vector<TailBlock> off(std::make_move_iterator(first), std::make_move_iterator(blocks.end()));
  blocks.erase(first, blocks.end());
  e_.log_trash.put_aside(log, frame, std::move(off));
  return ok();
}

base::Status Replay::quorum_block(Log& log, const Frame& frame, std::string_view payload) {
  auto& q = *log.quorum();
  const auto& h = frame.header;
  if (h.last() <= log.end().lsn) {  // never for a cut: a truncate block says that (S18)
    e_.memtable.note_frame(frame);
    if (log.end() == point_of(h)) return ok();
    const bool known = q.tail().point_at(h.last()) == point_of(h);
    if (!known && h.last() > q.tail().visible().lsn) doubt(log, frame.at.sequence);
    return ok();
  }
  if (log.end() != before_of(h)) {
    doubt(log, frame.at.sequence);
    // An index is made anew only from a whole log: of a part, the records are not taken in, the log's end is.
    if (rebuild_) q.require_snapshot();
  }
  e_.report.records += h.kind == BlockKind::data ? h.records : 0;
  q.replay_block(h, payload);
  TRY_ASSIGN(const auto file, files_.open(frame.at.segment));
  e_.tails.quorum_durable(log, frame, std::string(payload), file);
  return ok();
}

// A block whose header is readable, and follows, is the log's end all the same: nobody may think that it is not there.
void Replay::quorum_damage(Log& log, const DamagedPlace& place, const std::optional<Frame>& whose) {
  auto& q = *log.quorum();
  if (place.to <= starts_.at(log.row().partition)) return;  // it was read before
  if (place.to.sequence <= q.begins()) return;              // of an older copy
  const auto kind = damage_to_log(log.row().partition, log.end(), whose, place.to);
  if (kind == LogDamage::none) return;
  if (kind != LogDamage::next_block) doubt(log, place.to.sequence);
  if (kind == LogDamage::unknown) return;
  if (rebuild_) q.require_snapshot();
  q.replay_damaged(*whose);
}

// Rebuilding: a block of a partition that was divided or merged since goes to whoever has its keys now.
void Replay::follow(const Frame& frame, std::string_view payload) {
  const auto& h = frame.header;
  if (!lineage_.divides.contains(h.partition) && !lineage_.merges.contains(h.partition)) return;
  const auto known = lineage_.ends.find(h.partition);
  const model::LogPoint before = known == lineage_.ends.end() ? model::LogPoint{} : known->second;
  if (before != before_of(h)) lineage_.broken.insert(h.partition);
  lineage_.ends[h.partition] = point_of(h);
  wire::RecordReader in(payload);
  for (model::RecordView r; in.next(r);) {
    const auto partition = lineage_.heir(h.partition, r.key);
    // Of a quorum table's log it is not known here what was committed.
    if (Log* log = e_.catalog.find_log(partition);
        log != nullptr && !log->quorum() && frame.at.sequence >= log->row().begins) {
      std::string one;
      wire::append_record(one, r);
      e_.memtable.put_records(*log, one, nullptr);
      e_.memtable.note_partition(partition);  // something of it is in this half
    }
  }
}

base::Status Replay::divide(const DivideNote& note, const JournalPosition& at) {
  Log* log = e_.catalog.find_log(note.parent);
  if (log != nullptr && log->row().assignment == note.assignment) {
    TRY(check_note(log, note));
    if (log->quorum())
      TRY(quorum_end(*log, note.at));
    else if (log->end() != note.at)
      doubt(*log, UINT64_MAX);
    e_.reshaper.divide_memory(note);
    for (const auto& child : {note.low.partition, note.high.partition}) {
      Log* c = e_.catalog.find_log(child);
      if (c == nullptr) continue;
      c->replay_reshape(note.at);
      if (c->quorum()) starts_[child] = at;
    }
    return ok();
  }
  if (!rebuild_) return ok();
  TRY(check_note(nullptr, note));
  // The children are there from the start: their logs begin where the parent's ended, whole if that was.
  const bool whole = lineage_.whole_to(note.parent, note.at);
  for (const auto& child : {note.low.partition, note.high.partition}) {
    lineage_.ends[child] = note.at;
    if (!whole) lineage_.broken.insert(child);
    if (Log* c = e_.catalog.find_log(child)) begun_lost(*c, note.at, note.log ? &*note.log : nullptr, whole);
  }
  return ok();
}

base::Status Replay::merge(const MergeNote& note, const JournalPosition& at) {
  Log* low = e_.catalog.find_log(note.low.partition);
  Log* high = e_.catalog.find_log(note.high.partition);
  const auto is = [](const Log* log, const MergeParent& p) {
    return log != nullptr && log->row().assignment == p.assignment;
  };
  const auto target = note.target.partition;
  if (is(low, note.low) && is(high, note.high)) {
    TRY(check_note(*low, *high, note));
    for (const auto& [log, end] : {std::pair(low, note.low.at), std::pair(high, note.high.at)}) {
      if (log->quorum())
        TRY(quorum_end(*log, end));
      else if (log->end() != end)
        doubt(*log, UINT64_MAX);
    }
    e_.reshaper.merge_memory(note);
    Log* log = e_.catalog.find_log(target);
    log->replay_reshape(note.start());
    if (log->quorum()) starts_[target] = at;
    return ok();
  }
  if (!rebuild_) return ok();
  const bool whole =
      lineage_.whole_to(note.low.partition, note.low.at) && lineage_.whole_to(note.high.partition, note.high.at);
  lineage_.ends[target] = note.start();
  if (!whole) lineage_.broken.insert(target);
  const DivideLog as{
      {{note.start().epoch, note.start().lsn}}, std::max(note.low.log_time_ms, note.high.log_time_ms), note.begins};
  if (Log* log = e_.catalog.find_log(target)) begun_lost(*log, note.start(), &as, whole);
  return ok();
}

// Whoever divided or merged it knew that the cut is committed, and saw to it that nothing that is needed stands behind.
base::Status Replay::quorum_end(Log& log, const model::LogPoint& at) {
  auto& q = *log.quorum();
  q.replay_commit(at.lsn);
  TRY(e_.tails.let_in(log));
  for (bool moved = true; moved && q.tail().visible().lsn < at.lsn;) {  // the overlay is full
    const auto before = q.tail().visible();
    TRY(e_.applier.apply_now());
    moved = q.tail().visible() != before;
  }
  const bool past = q.tail().visible().lsn > at.lsn;  // nothing but epoch starts
  if (past || q.tail().visible() == at) return ok();
  // Damage came between: what goes on from it has to be filled.
  q.require_snapshot();
  doubt(log, UINT64_MAX);
  return ok();
}

// The index is made anew, and what the log goes on from is no more: it has what lies behind the divide or the merge.
void Replay::begun_lost(Log& log, const model::LogPoint& start, const DivideLog* as, bool whole) {
  if (!log.quorum() || log.end().lsn <= start.lsn) log.start_at(start, as);  // a quorum log never moves back
  if (!whole || log.quorum()) doubt(log, UINT64_MAX);
}

void Replay::doubt(Log& log, uint64_t sequence) {
  if (!log.mark_damaged(sequence)) return;
  doubted_ = true;
  base::log(base::Level::error, "log-damaged",
            {{"partition", model::to_string(log.row().partition)}, {"after_lsn", log.end().lsn.value}});
}

void Replay::damage(const DamagedPlace& place, const std::optional<Frame>& whose) {
  base::log(base::Level::error, "journal-damaged",
            {{"from", to_string(place.from)}, {"to", to_string(place.to)}, {"what", place.what}});
  e_.report.damaged.push_back(place);
  for (auto& [partition, log] : e_.catalog.live()) {
    if (log->quorum()) {
      quorum_damage(*log, place, whose);
      continue;
    }
    if (place.to <= e_.catalog.index_applied()) continue;  // all of it was applied
    // One block whose header is readable tells whose it was; else it may have been anybody's.
    const bool one = whose && place.to.sequence == whose->at.sequence + 1;
    if (one && (whose->header.kind != BlockKind::data || whose->header.partition != partition)) continue;
    if (one && whose->header.last() <= log->row().applied.lsn) continue;  // it is in the index
    doubt(*log, place.to.sequence);
    // Its LSNs are taken, by a header that readers of the journal will see: what comes next goes on behind it.
    if (one && before_of(whose->header) == log->end()) log->skip_to(point_of(whose->header));
  }
}

base::Status Replay::rebuild_rows() {
  auto look = scan();
  TRY_ASSIGN(lineage_, read_lineage(e_.env.disk, look));
  // What a divide or a merge behind the list made is made again by its replay.
  std::set<model::PartitionId> listed;
  for (const auto& row : lineage_.tenures) listed.insert(row.partition);
  for (auto it = lineage_.divides.begin(); it != lineage_.divides.end();)
    it = listed.contains(it->first) ? lineage_.divides.erase(it) : std::next(it);
  for (auto it = lineage_.merges.begin(); it != lineage_.merges.end();)
    it = listed.contains(it->first) ? lineage_.merges.erase(it) : std::next(it);
  TRY_ASSIGN(auto txn, e_.catalog.index()->begin());
  TRY_ASSIGN(auto meta, read_meta(*txn));
  CHECK(meta);
  for (const auto& old : lineage_.tenures) {
    // The records of a replica that was set aside are gone with the index. A quorum replica keeps an empty row, without
    // which the server may not create its successors.
    const bool aside = old.state == RowState::aside && old.quorum;
    if (old.state != RowState::live && !aside) continue;
    TenureRow row = old;
    row.applied = row.log_start = {};
    row.fill_snapshot = 0;
    row.fill_to.clear();
    // Records that came in a snapshot were never in the journal.
    if (old.hollow || aside) row.whole = false;
    // Nor were tombstones that a repair stored, and the peers may have collected theirs.
    if (old.tombstones && !old.tombstones->floor.none()) row.whole = false;
    // A repair vouched for the old index. Blocks before it may have been damaged or released since.
    if (!row.quorum) row.healed = 0;
    row.fill_all = false;
    row.refill.reset();
    if (row.quorum) row.quorum->series_whole = false;
    const model::ExtentId extent{meta->next_extent++};
    row.parts = {{extent, row.interval}};
    if (row.quorum) {
      row.quorum->set_from({});
      row.quorum->set_cut({});
      row.quorum->log_time_ms = 0;
    }
    ExtentRow pieces;
    pieces.pieces.push_back({row.interval, row.partition, row.assignment, "", {}});
    TRY(write_extent(*txn, extent, pieces));
    TRY(write_tenure(*txn, row));
    e_.catalog.update_extent(extent, std::move(pieces));
    if (aside) {
      e_.catalog.put_other(std::move(row));
      continue;
    }
    promised_[old.partition] = old.applied;
    e_.catalog.add_log(std::make_shared<Log>(std::move(row)));
  }
  TRY(write_meta(*txn, *meta));
  return txn->commit();
}

// Rows that are no longer what the index says of them.
base::Status Replay::settle() {
  for (auto& [partition, log] : e_.catalog.live()) {
    const auto it = promised_.find(partition);
    if (it != promised_.end() && it->second.lsn > log->end().lsn) {
      doubt(*log, UINT64_MAX);
      e_.tails.drop_tail(*log);
      log->skip_to(it->second);
    }
    if (log->quorum()) {
      log->quorum()->finish_replay(*log->row().quorum);
      TRY(e_.tails.let_in(*log));
    }
  }
  if (rebuild_) {
    TRY(e_.applier.apply_now());
    while (!e_.memtable.pending().empty()) TRY(e_.applier.apply_now());  // of quorum logs, what had to wait for room
  }
  if (!doubted_ && !rebuild_) return ok();
  TRY_ASSIGN(auto txn, e_.catalog.index()->begin());
  if (rebuild_) {
    TRY_ASSIGN(auto meta, read_meta(*txn));
    CHECK(meta);
    meta->rebuilding = false;
    TRY(write_meta(*txn, *meta));
  }
  for (auto& [partition, log] : e_.catalog.live()) {
    TRY_ASSIGN(auto row, read_tenure(*txn, log->id()));
    if (!row) continue;  // its divide or merge is still to be applied: a parent's row says it
    row->whole = log->row().whole;
    // An incomplete log may have a record without the tombstone that deleted it.
    if (rebuild_ && !row->whole && !log->quorum()) {
      row->tombstone_state().unverified = true;
      log->update_metadata([](TenureRow& live) { live.tombstone_state().unverified = true; });
    }
    if (rebuild_) {
      row->log_start = log->row().log_start;
      log->index_rebuilt();
      row->applied = log->row().applied;
    }
    // Only where all that is visible is applied: else it would say that what is in the overlay need not be read again.
    if (log->quorum() && rebuild_) {
      row->quorum = e_.tails.quorum_row(*log);
      log->row_applied(*row->quorum);
    }
    TRY(write_tenure(*txn, *row));
  }
  TRY(doubt_parents(*txn));
  return txn->commit();
}

// Rows that a divide or a merge which is still to be applied will make get it from those that they are made of.
base::Status Replay::doubt_parents(WriteTxn& txn) {
  std::set<model::PartitionId> doubtful;
  for (const auto& [partition, log] : e_.catalog.live())
    if (!log->row().whole) doubtful.insert(partition);
  const auto& reshapes = e_.memtable.pending().reshapes;
  for (auto reshape = reshapes.rbegin(); reshape != reshapes.rend(); ++reshape) {
    const auto made = made_by(*reshape);
    if (std::none_of(made.begin(), made.end(), [&](const auto& p) { return doubtful.contains(p); })) continue;
    for (const auto& parent : ended_by(*reshape)) {
      doubtful.insert(parent.partition);
      TRY_ASSIGN(auto row, read_tenure(txn, parent));
      if (!row) continue;
      row->whole = false;
      TRY(write_tenure(txn, *row));
    }
  }
  return ok();
}

base::Status replay_journal(const ReplayParts& parts) { return Replay(parts).run(); }

}  // namespace cantle::store
