#include "cmd/partd/engine/log/quorum_tails.h"

#include <algorithm>

#include "lib/base/check.h"
#include "lib/wire/block.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockHeader;
using model::BlockKind;
using model::LogPoint;
using model::Lsn;

namespace {

bool has_hole(const QuorumState& q) {
  LogPoint at = q.visible;
  return std::any_of(q.tail.begin(), q.tail.end(), [&](const TailBlock& block) {
    const bool follows = before_of(block.frame.header) == at && !block.damaged;
    at = block.end();
    return !follows;
  });
}

// Its epoch begins there, or before; what is known of it from a later block was too late.
void note_epoch(QuorumState& q, const BlockHeader& h) {
  auto starts = q.epochs.starts();
  const auto it = std::lower_bound(starts.begin(), starts.end(), h.epoch,
                                   [](const model::EpochStart& s, model::Epoch e) { return s.epoch < e; });
  if (it == starts.end() || it->epoch != h.epoch)
    starts.insert(it, {h.epoch, h.first});
  else
    it->first = std::min(it->first, h.first);
  q.epochs = EpochTable(std::move(starts));
}

void note_cut(QuorumState& q, const model::CutMark& mark) {
  auto marks = q.cuts.marks();
  const auto it = std::lower_bound(marks.begin(), marks.end(), mark.at.lsn,
                                   [](const model::CutMark& m, Lsn lsn) { return m.at.lsn < lsn; });
  if (it == marks.end() || it->at.lsn != mark.at.lsn)
    marks.insert(it, mark);
  else
    *it = mark;
  q.cuts = model::CutTable(std::move(marks));
}

}  // namespace

bool QuorumTails::quorum_durable(Log& log, const Frame& frame, std::string payload, const std::shared_ptr<File>& file) {
  auto& q = *log.quorum;
  const auto& h = frame.header;
  memtable_.note_frame(frame);
  q.dirty = true;
  if (h.kind == BlockKind::seal) {
    q.sealing -= q.sealing > 0 ? 1 : 0;
    q.sealed = std::max(q.sealed, h.epoch);
    return true;
  }
  if (h.kind == BlockKind::truncate) {
    cut_durable(log, frame);
    return true;
  }
  if (model::is_mended(h.kind)) {
    mended_durable(log, frame, std::move(payload));
    return true;
  }
  const auto point = point_of(h);
  const auto cut = q.lowest_cut();
  const bool is_cut = cut && cut->lsn < point.lsn;
  log.durable = point;
  q.index.add(h.first, frame.at);
  if (!is_cut && !q.flying.empty()) {
    CHECK(q.flying.front().end == point);
    q.bytes -= q.flying.front().bytes;
    q.flying.pop_front();
  }
  TailBlock& block = q.tail.emplace_back();
  block.frame = frame;
  block.file = file;
  block.payload = std::move(payload);
  block.held = true;
  q.bytes += h.length;
  tail_held_ += h.length;
  if (auto in = let_in(log); !in) superblock_.fail_damaged(in.error());
  if (tail_held_ > env_.config.tail_bytes && !q.tail.empty() && q.tail.back().held) {
    auto& newest = q.tail.back();
    tail_held_ -= newest.frame.header.length;
    newest.payload = {};
    newest.held = false;
  }
  return !is_cut;
}

void QuorumTails::cut_durable(Log& log, const Frame& frame) {
  auto& q = *log.quorum;
  const LogPoint keep = before_of(frame.header);
  if (!q.cutting.empty()) q.cutting.pop_front();
  q.index.cut(keep.lsn, frame.at);
  if (log.durable.lsn > keep.lsn) log.durable = keep;
  std::vector<TailBlock> blocks;
  while (!q.tail.empty() && q.tail.back().end().lsn > keep.lsn) {
    auto& block = q.tail.back();
    const uint64_t length = block.frame.header.length;
    q.bytes -= length;
    if (block.held) tail_held_ -= length;
    block.payload = {};
    block.held = false;
    if (!block.damaged && !block.mended) blocks.push_back(std::move(block));
    q.tail.pop_back();
  }
  if (q.tail.empty()) q.hole = false;
  std::reverse(blocks.begin(), blocks.end());
  log_trash_.put_aside(log, frame, std::move(blocks));
}

// Once it is durable, and when recovery meets it again. It has one place: that of a damaged block that says the same of
// itself, or between two that it joins.
void QuorumTails::mended_durable(Log& log, const Frame& frame, std::string payload) {
  auto& q = *log.quorum;
  const auto h = wire::of_mended(frame.header);
  auto place = std::lower_bound(q.tail.begin(), q.tail.end(), h.first,
                                [](const TailBlock& b, Lsn first) { return b.frame.header.first < first; });
  if (h.last() <= q.visible.lsn || place == q.tail.end()) return;
  const auto where = place->frame.at;
  if (place->damaged && place->end() == point_of(h)) {
    q.bytes -= place->frame.header.length;
    place = q.tail.erase(place);
  } else {
    const auto before = place == q.tail.begin() ? q.visible : std::prev(place)->end();
    if (before != before_of(h) || h.last() >= place->frame.header.first) return;
  }
  note_epoch(q, h);
  if (const auto mark = model::cut_mark(h, payload)) note_cut(q, *mark);
  q.commit = std::max(q.commit, h.commit);
  TailBlock mended;
  mended.frame = {where, 0, h};
  mended.payload = std::move(payload);
  mended.held = mended.mended = true;
  q.bytes += h.length;
  tail_held_ += h.length;
  q.tail.insert(place, std::move(mended));
  q.hole = has_hole(q);
  if (auto in = let_in(log); !in) superblock_.fail_damaged(in.error());
}

base::Status QuorumTails::let_in(Log& log) {
  auto& q = *log.quorum;
  const auto cut = q.lowest_cut();
  const Lsn limit = cut ? std::min(q.commit, cut->lsn) : q.commit;
  while (!q.tail.empty()) {
    auto& block = q.tail.front();
    const auto& h = block.frame.header;
    if (h.last() > limit) break;
    const uint64_t time_ms = q.log_time_ms + h.elapsed_ms;
    if (!q.empty) {
      const bool follows = !block.damaged && before_of(h) == q.visible;
      if (!follows || !memtable_.has_overlay_room(h.length)) break;
      TRY(put_tail(log, block, time_ms));
    }
    q.visible = point_of(h);
    q.log_time_ms = time_ms;
    q.bytes -= h.length;
    if (block.held) tail_held_ -= h.length;
    q.dirty = true;
    memtable_.note_visible(log);
    q.tail.pop_front();
  }
  return ok();
}

// What had to wait while the overlay was full.
void QuorumTails::let_in_waiting() {
  if (catalog_.quorum_logs() == 0 || health_.failed()) return;
  for (auto& [partition, log] : catalog_.live()) {
    if (!log->quorum || log->quorum->tail.empty()) continue;
    if (auto in = let_in(*log); !in) return superblock_.fail_damaged(in.error());
  }
}

base::Status QuorumTails::put_tail(Log& log, const TailBlock& block, uint64_t time_ms) {
  if (block.frame.header.kind != BlockKind::data) {
    memtable_.publish(block.frame.header, {});
    return ok();
  }
  std::string again;
  if (!block.held) {
    TRY_ASSIGN(again, payload_of(block));
  }
  const std::string& payload = block.held ? block.payload : again;
  memtable_.publish(block.frame.header, payload);
  if (block.mended) {
    memtable_.put_records(log, payload, nullptr, time_ms);
    return ok();
  }
  segments_.hold_file(block.frame.at.segment, block.file);
  const PayloadPlace place{block.file, block.frame.at.offset + kFrameAndHeader, payload.data()};
  memtable_.put_records(log, payload, &place, time_ms);
  return ok();
}

base::Result<std::string> QuorumTails::payload_of(const TailBlock& block) {
  const auto& f = block.frame;
  TRY_ASSIGN(auto bytes, block.file->read(f.at.offset + kFrameAndHeader, f.header.length));
  if (auto good = wire::check_payload(f.header, bytes); !good)
    return base::fail(Code::corrupt, "journal: the block at " + to_string(f.at) + " is corrupt");
  return bytes;
}

void QuorumTails::drop_tail(Log& log) {
  if (!log.quorum) return;
  for (const auto& block : log.quorum->tail)
    if (block.held) tail_held_ -= block.frame.header.length;
  log.quorum->tail.clear();
}

void QuorumTails::confirm_repeated(Log& log) {
  auto& q = *log.quorum;
  if (q.repeated.empty()) return;
  const auto durable = durable_of(log);
  std::vector<std::pair<Engine::Taken, base::Result<LogPoint>>> tell;
  std::erase_if(q.repeated, [&](auto& r) {
    const auto& point = r.first;
    const bool flying = std::any_of(q.flying.begin(), q.flying.end(), [&](const Flying& f) { return f.end == point; });
    if (flying) return false;
    if (point.lsn <= durable.lsn)
      tell.emplace_back(std::move(r.second), point);
    else
      tell.emplace_back(std::move(r.second), base::fail(Code::cancelled, "the block was truncated from the log"));
    return true;
  });
  for (auto& [done, result] : tell) done(std::move(result));
}

QuorumRow QuorumTails::quorum_row(const Log& log) const {
  const auto& q = *log.quorum;
  QuorumRow row;
  row.promised = q.sealed;
  row.highest = q.highest;
  row.commit = std::max(q.recovered, std::min(q.commit, durable_of(log).lsn));
  row.epochs = q.epochs.starts();
  row.cuts = q.cuts.marks();
  row.begins = q.begins;
  row.lacking = q.empty;
  row.log_time_ms = q.log_time_ms;
  row.fence = q.fence;
  row.series_whole = log.row.quorum->series_whole;
  row.series_from_ms = log.row.quorum->series_from_ms;
  for (const auto& origin : log.row.quorum->origins)
    if (origin.until_ms > q.log_time_ms) row.origins.push_back(origin);
  JournalPosition from, cut;
  const auto need = [](JournalPosition& first, const JournalPosition& at) {
    if (at.sequence != 0 && (first.sequence == 0 || at < first)) first = at;
  };
  if (!q.tail.empty()) need(from, q.tail.front().frame.at);
  for (const auto& off : q.cut_off) need(cut, off.blocks.front().frame.at);
  if (memtable_.pending().upto <
      catalog_.index_applied()) {  // in the middle of a recovery: what comes next is still to be read
    if (const auto start = log.row.quorum->from(); start.sequence != 0)
      need(from, std::max(memtable_.pending().upto, start));
    need(cut, log.row.quorum->cut());
  }
  row.set_from(from);
  row.set_cut(cut);
  return row;
}

void QuorumTails::gather_rows() {
  if (catalog_.quorum_logs() == 0) return;
  for (auto& [partition, log] : catalog_.live()) {
    if (!log->quorum || !log->quorum->dirty) continue;
    // The row of a child or a target is made by the divide or the merge.
    const auto makes = [&p = partition](const Reshape& reshape) {
      const auto made = made_by(reshape);
      return std::find(made.begin(), made.end(), p) != made.end();
    };
    if (!log->indexed && std::none_of(memtable_.pending().reshapes.begin(), memtable_.pending().reshapes.end(), makes))
      continue;
    memtable_.note_row(partition, quorum_row(*log));
    log->quorum->dirty = false;
  }
}

// With nothing to apply the index's position stands still. Segments are not kept for that alone.
bool QuorumTails::rows_due() const {
  if (catalog_.quorum_logs() == 0 || journal_.durable().segment == catalog_.index_applied().segment) return false;
  return std::any_of(catalog_.live().begin(), catalog_.live().end(),
                     [](const auto& l) { return l.second->quorum && l.second->quorum->dirty; });
}

}  // namespace cantle::store
