#include "cmd/partd/engine/log/log_reader.h"

#include <algorithm>

#include "lib/wire/block.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockKind;
using model::LogGap;
using model::LogPoint;
using model::Lsn;

namespace {

constexpr uint32_t kRetryAfterMs = 20;
constexpr size_t kLogFilesMax = 4;  // segments kept open for reading logs

base::Error later(Code code, std::string text) {
  base::Error e(code, std::move(text));
  e.retry_after_ms = kRetryAfterMs;
  return e;
}

}  // namespace

base::Result<std::optional<LogPoint>> LogReader::find_point(Log& log, Lsn lsn) {
  const auto& q = *log.quorum;
  for (const auto& point : {log.end, q.visible, log.row.applied, log.row.log_start})
    if (point.lsn == lsn) return point;
  if (lsn > log.end.lsn) return std::nullopt;
  // A cut may stand for long, and segments are not kept for it.
  for (const auto& mark : q.cuts.marks())
    if (mark.at.lsn == lsn) return mark.at;
  if (lsn > q.visible.lsn) {
    const auto cut = q.lowest_cut();
    if (!cut || lsn <= cut->lsn)
      if (const auto block = std::lower_bound(q.tail.begin(), q.tail.end(), lsn,
                                              [](const TailBlock& b, Lsn l) { return b.end().lsn < l; });
          block != q.tail.end() && block->end().lsn == lsn)
        return block->end();
    for (const auto& f : q.flying)
      if (f.end.lsn == lsn) return f.end;
    return std::nullopt;
  }
  TRY_ASSIGN(const auto at, place_of(log, lsn));
  std::optional<LogPoint> found;
  TRY(walk(log, lsn, at, false, [&](const Frame& f, std::string_view) -> base::Result<bool> {
    if (f.header.first > lsn) return base::fail(Code::corrupt, "the log is damaged at the requested LSN");
    if (f.header.last() == lsn) found = point_of(f.header);
    return false;
  }));
  return found;
}

base::Result<JournalPosition> LogReader::place_of(Log& log, Lsn lsn) {
  const auto& q = *log.quorum;
  if (lsn > log.row.log_start.lsn) {
    if (const auto at = q.index.find(lsn)) return *at;
    if (!q.learned) {
      learn_logs();
      return base::fail(later(Code::unavailable, "older blocks are being looked up"));
    }
  }
  return base::fail(Code::not_found, "the requested LSN is older than the retained log");
}

// A block that came from another replica does not stand where the log's index says: here it is, if it begins there.
const TailBlock* LogReader::mended_at(const Log& log, Lsn first) const {
  const auto& tail = log.quorum->tail;
  const auto it = std::lower_bound(tail.begin(), tail.end(), first,
                                   [](const TailBlock& b, Lsn l) { return b.frame.header.first < l; });
  return it != tail.end() && it->mended && it->frame.header.first == first ? &*it : nullptr;
}

base::Result<std::vector<model::Block>> LogReader::read_log(const model::PartitionId& partition, Lsn from,
                                                            size_t bytes_max) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  std::vector<model::Block> blocks;
  const auto end = durable_of(*log).lsn;
  from = std::max(from, Lsn{1});
  if (from > end) return blocks;
  size_t bytes = 0;
  Lsn next = from;
  for (auto begun = Lsn{}; next <= end && bytes < bytes_max && begun != next;) {
    begun = next;
    if (const auto* block = mended_at(*log, next); block != nullptr && block->end().lsn <= end) {
      blocks.push_back({block->frame.header, block->payload});
      next = block->end().lsn.next();
      bytes += block->payload.size();
      continue;
    }
    TRY_ASSIGN(const auto at, place_of(*log, next));
    TRY(walk(*log, next, at, true, [&](const Frame& f, std::string_view payload) -> base::Result<bool> {
      const auto& h = f.header;
      if (h.last() > end) return false;
      if (h.first > next) return false;  // a damaged block is in between: told when it is asked for
      blocks.push_back({h, std::string(payload)});
      next = h.last().next();
      bytes += payload.size();
      if (bytes >= bytes_max || next > end) return false;
      return !log->quorum->index.lies_far(next, f.at, payload.size());
    }));
  }
  if (blocks.empty()) return base::fail(Code::corrupt, "the log is damaged at LSN " + model::to_string(from));
  return blocks;
}

base::Status LogReader::walk(const Log& log, Lsn from, JournalPosition at, bool payload, const LogWalk::Each& each) {
  const auto& q = *log.quorum;
  const LogWalk walk{log.row.partition, q.begins, from, at, journal_.durable()};
  return walk.run(
      q.index, q.epochs, [this](uint64_t segment) { return log_file(segment); }, payload, each);
}

void LogReader::stream_log(const model::PartitionId& partition, Lsn from, size_t bytes_max, Engine::SeeBlock see,
                           Engine::LocateBlock locate, Done done) {
  struct Work {
    LogWalk walk;
    LogIndex index;
    EpochTable epochs;
    Lsn from, next, end;
    size_t bytes_max = 0;
    uint64_t last_mark = UINT64_MAX;  // journal sequence
    Engine::SeeBlock see;
    Engine::LocateBlock locate;
  };
  auto work = std::make_shared<Work>();
  const auto prepare = [&]() -> base::Status {
    TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
    work->from = work->next = std::max(from, Lsn{1});
    work->end = durable_of(*log).lsn;
    work->bytes_max = bytes_max;
    work->see = std::move(see);
    work->locate = std::move(locate);
    if (work->next > work->end) return ok();
    TRY_ASSIGN(const auto at, place_of(*log, work->next));
    work->walk = {partition, log->quorum->begins, work->next, at, journal_.durable(), work->locate != nullptr};
    work->index = log->quorum->index.ahead(work->next);
    // Past the copied marks, the thread would have to read every other partition's blocks to find the next one.
    if (work->index.marks() == kMarksAhead) work->last_mark = work->index.find(work->end)->sequence;
    work->epochs = log->quorum->epochs;
    return ok();
  };
  const auto prepared = prepare();
  if (!prepared || work->next > work->end)
    return env_.executor.defer(env_.guarded([prepared, done = std::move(done)] { done(prepared); }));
  auto task = [work, &disk = env_.disk] {
    size_t bytes = 0;
    std::shared_ptr<File> current;
    const auto open = [&](uint64_t segment) -> base::Result<std::shared_ptr<File>> {
      TRY_ASSIGN(auto file, disk.open(segment_path(segment), OpenMode::read));
      return current = std::move(file);
    };
    const auto each = [&](const Frame& f, std::string_view payload) -> base::Result<bool> {
      const auto& h = f.header;
      if (h.last() > work->end || h.first > work->next) return false;
      if (payload.size() < h.length)
        work->locate(h, current, f.at.offset + kFrameAndHeader);
      else
        work->see(h, {payload.data() - wire::kBlockHeaderSize, wire::kBlockHeaderSize + payload.size()});
      work->next = h.last().next();
      if (f.at.sequence >= work->last_mark) work->end = h.last();
      bytes += h.length;
      return bytes < work->bytes_max && work->next <= work->end && !work->index.lies_far(work->next, f.at, h.length);
    };
    // What cannot be read is looked at once more, below.
    for (Lsn begun; work->next <= work->end && bytes < work->bytes_max && begun != work->next;) {
      begun = work->walk.from = work->next;
      if (begun != work->from) work->walk.at = work->index.find(begun).value_or(work->walk.at);
      (void)work->walk.run(work->index, work->epochs, open, true, each);
    }
  };
  // A thread does not know whether a block is damaged or its segment was retired under it. The loop does.
  env_.executor.run(Lane::read, std::move(task), env_.guarded([this, partition, work, done = std::move(done)] {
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

base::Result<Engine::Behind> LogReader::read_behind(const model::PartitionId& partition, Lsn after, size_t bytes_max) {
  TRY_ASSIGN(const Log* log, catalog_.quorum_log_of(partition));
  Engine::Behind behind;
  behind.end = behind.after = durable_of(*log);
  TRY_ASSIGN(behind.blocks, read_log(partition, after.next(), bytes_max));
  if (!behind.blocks.empty()) behind.after = before_of(behind.blocks.front().header);
  if (behind.after.lsn != after) return base::fail(Code::not_found, "no log block ends at the requested position");
  return behind;
}

base::Result<std::shared_ptr<File>> LogReader::log_file(uint64_t segment) {
  if (const auto it = log_files_.find(segment); it != log_files_.end()) return it->second;
  TRY_ASSIGN(auto file, env_.disk.open(segment_path(segment), OpenMode::read));
  if (log_files_.size() >= kLogFilesMax) log_files_.erase(log_files_.begin());
  return log_files_[segment] = std::move(file);
}

void LogReader::forget_segment(uint64_t segment) {
  log_files_.erase(segment);
  if (catalog_.quorum_logs() == 0) return;
  for (auto& [partition, log] : catalog_.live())
    if (log->quorum) log->quorum->index.forget_below(segment + 1);
}

// What stands in segments from before the place where the last recovery began, when somebody asks for it. One segment
// after the other, in the background.
struct LogReader::Learning {
  std::map<model::PartitionId, std::pair<uint64_t, LogIndex>> logs;  // where each begins
  std::deque<uint64_t> segments;
  uint64_t before = 0;  // journal sequence
};

void LogReader::learn_logs() {
  if (learning_logs_) return;
  learning_logs_ = true;
  auto work = std::make_shared<Learning>();
  for (const auto& [partition, log] : catalog_.live())
    if (log->quorum && !log->quorum->learned) work->logs[partition].first = log->quorum->begins;
  for (const auto& [number, info] : segments_.all()) work->segments.push_back(number);
  work->before = scan_start_;
  learn_next(std::move(work));
}

void LogReader::learn_next(std::shared_ptr<Learning> work) {
  if (work->segments.empty()) {
    learning_logs_ = false;
    for (auto& [partition, found] : work->logs) {
      Log* log = catalog_.find_log(partition);
      if (log == nullptr || !log->quorum || log->quorum->begins != found.first) continue;
      log->quorum->index.put_before(std::move(found.second));
      if (!segments_.all().empty()) log->quorum->index.forget_below(segments_.all().begin()->first);
      log->quorum->learned = true;
    }
    return;
  }
  const uint64_t number = work->segments.front();
  work->segments.pop_front();
  auto task = [work, number, &disk = env_.disk, limit = env_.config.segment_bytes] {
    each_header(disk, number, limit, [&work](const Frame& f) {
      if (f.at.sequence >= work->before) {
        work->segments.clear();
        return false;
      }
      const auto log = work->logs.find(f.header.partition);
      if (log != work->logs.end() && f.at.sequence >= log->second.first) {
        if (is_log_block(f.header.kind)) log->second.second.add(f.header.first, f.at);
        if (f.header.kind == BlockKind::truncate) log->second.second.cut(f.header.prev_lsn, f.at);
      }
      return true;
    });
  };
  env_.executor.run(Lane::background, std::move(task), env_.guarded([this, work] { learn_next(work); }));
}

}  // namespace cantle::store
