#include "cmd/partd/engine/log/log_reader.h"

#include <algorithm>
#include <deque>
#include <map>

#include "lib/wire/block.h"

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
  auto& q = *log.quorum();
  if (lsn > log.row().log_start.lsn) {
    if (const auto at = q.index().find(lsn)) return *at;
    if (!q.locator().complete()) {
      learn_logs();
      return base::fail(retry_later(Code::unavailable, "older blocks are being looked up"));
    }
  }
  return base::fail(Code::not_found, "the requested LSN is older than the retained log");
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
    TRY_ASSIGN(const auto at, place_of(*log, next));
    TRY(walk(*log, next, at, true, [&](const Frame& f, std::string_view payload) -> base::Result<bool> {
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
  const auto& q = *log.quorum();
  const LogWalk walk{log.row().partition, q.begins(), from, at, journal_.durable()};
  return walk.run(
      q.index(), q.history().epochs(), [this](uint64_t segment) { return files_.open(segment); }, payload, each);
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
    work->end = log->durable().lsn;
    work->bytes_max = bytes_max;
    work->see = std::move(see);
    work->locate = std::move(locate);
    if (work->next > work->end) return ok();
    TRY_ASSIGN(const auto at, place_of(*log, work->next));
    work->walk = {partition, log->quorum()->begins(), work->next, at, journal_.durable(), work->locate != nullptr};
    work->index = log->quorum()->index().ahead(work->next);
    // Past the copied marks, the thread would have to read every other partition's blocks to find the next one.
    if (work->index.marks() == kMarksAhead) work->last_mark = work->index.find(work->end)->sequence;
    work->epochs = log->quorum()->history().epochs();
    return ok();
  };
  const auto prepared = prepare();
  if (!prepared || work->next > work->end)
    return env_.executor.defer(env_.lifetime.guard([prepared, done = std::move(done)] { done(prepared); }));
  auto task = [work, &disk = env_.disk] {
    size_t bytes = 0;
    std::shared_ptr<File> current;
    const auto open = [&](uint64_t segment) -> base::Result<std::shared_ptr<File>> {
      TRY_ASSIGN(current, open_for_scan(disk, segment));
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

base::Result<Engine::Behind> LogReader::read_behind(const model::PartitionId& partition, Lsn after, size_t bytes_max) {
  TRY_ASSIGN(const Log* log, catalog_.quorum_log_of(partition));
  Engine::Behind behind;
  behind.end = behind.after = log->durable();
  TRY_ASSIGN(behind.blocks, read_log(partition, after.next(), bytes_max));
  if (!behind.blocks.empty()) behind.after = before_of(behind.blocks.front().header);
  if (behind.after.lsn != after) return base::fail(Code::not_found, "no log block ends at the requested position");
  return behind;
}

void LogReader::forget_segment(uint64_t segment) {
  files_.close(segment);
  if (catalog_.quorum_logs() == 0) return;
  for (auto& [partition, log] : catalog_.live())
    if (log->quorum()) log->quorum()->locator().forget_below(segment + 1);
}

// What stands in segments from before the place where the last recovery began, when somebody asks for it. One segment
// after the other, in the background.
struct LogReader::Learning {
  std::map<model::PartitionId, std::pair<uint64_t, BlockLocator>> logs;  // where each begins
  std::deque<uint64_t> segments;
  uint64_t before = 0;  // journal sequence
};

void LogReader::learn_logs() {
  if (learning_logs_) return;
  learning_logs_ = true;
  auto work = std::make_shared<Learning>();
  for (const auto& [partition, log] : catalog_.live())
    if (log->quorum() && !log->quorum()->locator().complete()) work->logs[partition].first = log->quorum()->begins();
  for (const auto& [number, info] : segments_.all()) work->segments.push_back(number);
  work->before = scan_start_;
  learn_next(std::move(work));
}

void LogReader::learn_next(std::shared_ptr<Learning> work) {
  if (work->segments.empty()) {
    learning_logs_ = false;
    for (auto& [partition, found] : work->logs) {
      Log* log = catalog_.find_log(partition);
      if (log == nullptr || !log->quorum() || log->quorum()->begins() != found.first) continue;
      log->quorum()->locator().prepend(std::move(found.second));
      if (!segments_.all().empty()) log->quorum()->locator().forget_below(segments_.all().begin()->first);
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
      if (log != work->logs.end() && f.at.sequence >= log->second.first) log->second.second.add(f);
      return true;
    });
  };
  env_.executor.run(Lane::background, std::move(task), env_.lifetime.guard([this, work] { learn_next(work); }));
}

}  // namespace cantle::store
