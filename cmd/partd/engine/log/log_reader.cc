#include "cmd/partd/engine/log/log_reader.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/common/wire/block.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::LogGap;
using model::LogPoint;
using model::Lsn;

base::Result<std::optional<LogPoint>> LogReader::find_point(Log& log, Lsn lsn) {
  const auto& q = *log.quorum();
  for (const auto& point : {log.end(), q.tail().visible(), log.row().applied, log.row().log_start})
    if (point.lsn == lsn) return point;
  if (lsn > log.end().lsn) return std::nullopt;
  // A cut may stand for long, and segments are not kept for it.
  for (const auto& mark : q.history().markers().marks())
    if (mark.at.lsn == lsn) return mark.at;
  if (lsn > q.tail().visible().lsn) {
    if (const auto point = q.tail().point_at(lsn); point && !q.unsynced().truncates(lsn)) return point;
    return q.unsynced().point_at(lsn);
  }
  // The next block names this point too, and in a quiet log it may be much closer to the journal's end.
  const auto next = frame_at(log, lsn.next());
  if (next) return next->header.prev_lsn == lsn ? std::optional(before_of(next->header)) : std::nullopt;
  if (next.error().code == Code::unavailable) return base::fail(next.error());
  TRY_ASSIGN(const auto own, frame_at(log, lsn));
  return own.header.last() == lsn ? std::optional(point_of(own.header)) : std::nullopt;
}

base::Result<Frame> LogReader::frame_at(const Log& log, Lsn lsn) {
  base::Result<Frame> found = base::fail(Code::corrupt, "the log is damaged at the requested LSN");
  TRY(walk(log, lsn, {}, false, [&](const Frame& f, std::string_view) -> base::Result<bool> {
    if (f.header.first <= lsn) found = f;
    return false;
  }));
  return found;
}

base::Result<JournalPosition> LogReader::place_of(Log& log, Lsn lsn) {
  TRY_ASSIGN(const auto frame, frame_at(log, lsn));
  return frame.at;
}

base::Result<LogCursor> LogReader::seek(const Log& log, Lsn from) {
  if (from <= log.row().log_start.lsn)
    return base::fail(Code::not_found, "the requested LSN is older than the retained log");
  const auto& q = *log.quorum();
  const BlockIndex::Query query{log.row().partition, q.begins(), from};
  auto cursor = segments_.blocks().find(query);
  if (!cursor && cursor.error().code == Code::unavailable) segments_.blocks().extend(query, nullptr);
  // Elections read blocks that are not applied yet, and must not wait for a scan.
  if (const auto mark = q.index().find(from); mark && !cursor)
    cursor = LogCursor{
        {query.partition, query.begins, from, {}, {}}, {{*mark, journal_.durable()}}, q.index().ahead(from), {}};
  if (cursor) cursor->epochs = q.history().epochs();
  return cursor;
}

base::Result<std::vector<model::Block>> LogReader::read_log(const model::PartitionId& partition, Lsn from,
                                                            size_t bytes_max) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  std::vector<model::Block> blocks;
  const auto end = log->durable().lsn;
  from = std::max(from, Lsn{1});
  if (from > end) return blocks;
  size_t bytes = 0;
  Lsn next = from;
  for (auto begun = Lsn{}; next <= end && bytes < bytes_max && begun != next;) {
    begun = next;
    // A repaired block is not at the position that the index gives.
    if (const auto* block = log->quorum()->tail().repaired_at(next); block != nullptr && block->end().lsn <= end) {
      blocks.push_back({block->frame.header, block->payload});
      next = block->end().lsn.next();
      bytes += block->payload.size();
      continue;
    }
    TRY(walk(*log, next, {}, true, [&](const Frame& f, std::string_view payload) -> base::Result<bool> {
      const auto& h = f.header;
      if (h.last() > end) return false;
      if (h.first > next) return false;  // a damaged block is in between: told when it is asked for
      blocks.push_back({h, std::string(payload)});
      next = h.last().next();
      bytes += payload.size();
      if (bytes >= bytes_max || next > end) return false;
      return !log->quorum()->index().lies_far(next, f.at, payload.size());
    }));
  }
  if (blocks.empty()) return base::fail(Code::corrupt, "the log is damaged at LSN " + model::to_string(from));
  return blocks;
}

base::Status LogReader::walk(const Log& log, Lsn from, JournalPosition at, bool payload, const LogWalk::Each& each) {
  TRY_ASSIGN(auto cursor, seek(log, from));
  cursor.walk.begins = std::max(cursor.walk.begins, at.sequence);
  return cursor.run(std::bind_front(&SegmentFiles::open, &files_), payload, each);
}

void LogReader::stream_log(const model::PartitionId& partition, Lsn from, size_t bytes_max, SeeBlock see,
                           LocateBlock locate, Done done) {
  struct Work {
    LogCursor cursor;
    Lsn from, next, end;
    size_t bytes_max = 0;
    SeeBlock see;
    LocateBlock locate;
  };
  auto work = std::make_shared<Work>();
  const auto prepare = [&]() -> base::Status {
    TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
    work->from = work->next = std::max(from, Lsn{1});
    work->end = log->durable().lsn;
    work->bytes_max = bytes_max;
    work->see = std::move(see);
    work->locate = std::move(locate);
    if (work->next > work->end) return ok();
    TRY_ASSIGN(work->cursor, seek(*log, work->next));
    work->cursor.walk.skip_large = work->locate != nullptr;
    return ok();
  };
  const auto prepared = prepare();
  if (!prepared || work->next > work->end)
    return env_.executor.defer(env_.lifetime.guard([prepared, done = std::move(done)] { done(prepared); }));
  auto task = [work, &disk = env_.disk] {
    size_t bytes = 0;
    SegmentFiles files(disk, 1);
    std::shared_ptr<File> current;
    const auto open = [&](uint64_t segment) -> base::Result<std::shared_ptr<File>> {
      TRY_ASSIGN(current, files.open(segment));
      return current;
    };
    const auto each = [&](const Frame& f, std::string_view payload) -> base::Result<bool> {
      const auto& h = f.header;
      if (h.last() > work->end || h.first > work->next) return false;
      if (payload.size() < h.length)
        work->locate(h, current, f.at.offset + kFrameAndHeader);
      else
        work->see(h, {payload.data() - wire::kBlockHeaderSize, wire::kBlockHeaderSize + payload.size()});
      work->next = h.last().next();
      bytes += h.length;
      return bytes < work->bytes_max && work->next <= work->end;
    };
    // What cannot be read is looked at once more, below.
    (void)work->cursor.run(open, true, each);
  };
  // A thread does not know whether a block is damaged or its segment was retired under it. The loop does.
  env_.executor.run(Lane::read, std::move(task), env_.lifetime.guard([this, partition, work, done = std::move(done)] {
    if (work->next > work->from) return done(ok());
    const auto again = read_log(partition, work->from, 1);
    if (!again) return done(base::fail(again.error()));
    for (const auto& block : *again) {
      std::string all(wire::kBlockHeaderSize, '\0');
      wire::encode_header(block.header, all.data());
      all += block.payload;
      work->see(block.header, all);
    }
    done(ok());
  }));
}

base::Result<std::vector<model::Block>> LogReader::read_gap(const model::PartitionId& partition,
                                                            const LogGap& missing) {
  std::vector<model::Block> blocks;
  LogPoint at = missing.after;
  size_t bytes = 0;
  while (at != missing.upto) {
    TRY_ASSIGN(auto some, read_log(partition, at.lsn.next(), model::kGapBytesMax - bytes));
    if (some.empty()) return base::fail(Code::not_found, "the local log ends before the requested range");
    for (auto& block : some) {
      if (at == missing.upto) break;
      const auto& h = block.header;
      if (before_of(h) != at || h.last() > missing.upto.lsn)
        return base::fail(Code::not_found, "the local log has different blocks in the requested range");
      at = point_of(h);
      bytes += block.payload.size();
      if (bytes > model::kGapBytesMax || blocks.size() >= model::kGapBlocksMax)
        return base::fail(Code::too_large, "the gap is too large to repair (limit " +
                                               std::to_string(model::kGapBlocksMax) + " blocks or " +
                                               std::to_string(model::kGapBytesMax) + " bytes)");
      blocks.push_back(std::move(block));
    }
  }
  return blocks;
}

base::Result<LogReader::Behind> LogReader::read_behind(const model::PartitionId& partition, Lsn after,
                                                       size_t bytes_max) {
  TRY_ASSIGN(const Log* log, catalog_.quorum_log_of(partition));
  Behind behind;
  behind.end = behind.after = log->durable();
  TRY_ASSIGN(behind.blocks, read_log(partition, after.next(), bytes_max));
  if (!behind.blocks.empty()) behind.after = before_of(behind.blocks.front().header);
  if (behind.after.lsn != after) return base::fail(Code::not_found, "no log block ends at the requested position");
  return behind;
}

void LogReader::forget_segment(uint64_t segment) {
  files_.close(segment);
  segments_.blocks().forget_below(segment + 1);
  if (catalog_.quorum_logs() == 0) return;
  for (auto& [partition, log] : catalog_.live())
    if (log->quorum()) log->quorum()->locator().forget_below(segment + 1);
}

void LogReader::recovered(const JournalPosition& end) {
  segments_.blocks().continue_at(end);
  segments_.blocks().forget_below(segments_.all().begin()->first);
}

void LogReader::trim_marks() {
  const uint64_t applied = catalog_.index_applied().segment;
  if (std::exchange(trimmed_at_, applied) == applied) return;
  for (const auto& [partition, log] : catalog_.live()) {
    if (!log->quorum()) continue;
    uint64_t first = applied;
    for (const auto& at : needs_of(log->row())) first = std::min(first, at.segment);
    log->quorum()->locator().forget_below(first);
  }
}

std::optional<model::LogPoint> LogReader::point_at(const model::PartitionId& partition, model::Lsn lsn) {
  auto log = catalog_.quorum_log_of(partition);
  if (!log) return std::nullopt;
  auto point = find_point(**log, lsn);
  return point ? *point : std::nullopt;
}

}  // namespace cantle::store
