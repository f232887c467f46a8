#include "cmd/partd/engine/log/block_index.h"

#include <algorithm>

namespace cantle::store {
namespace {

constexpr size_t kOpenMapRunsMax = size_t{1} << 16;
constexpr base::Duration kBlockMapLinger = std::chrono::minutes(1);
constexpr base::Duration kBlockScanRetry = std::chrono::seconds(10);

// Within one replica's log, the newest block with an LSN replaces the earlier ones.
bool ends_search(const BlockMap& map, const BlockIndex::Query& query) {
  return map.begin().sequence <= query.begins || (!query.superseded && map.reaches(query.partition, query.from));
}

}  // namespace

void BlockIndex::add(const Frame& frame) {
  if (frame.at < open_.end()) return;  // recovery reports some frames twice
  continue_at(frame.at);
  open_.add(frame);
}

void BlockIndex::continue_at(const JournalPosition& at) {
  const bool gap = at.sequence != open_.end().sequence;
  if (!gap && at.segment == open_.begin().segment && open_.run_count() < kOpenMapRunsMax) return;
  open_.seal();
  sealed_(open_);
  maps_.push_back({std::exchange(open_, BlockMap(at))});
  if (gap) maps_.clear();  // recovery skipped damaged frames, whose headers a scan may still find
  trim();
}

void BlockIndex::forget_below(uint64_t segment) {
  first_segment_ = segment;
  while (!maps_.empty() && oldest().begin().segment < segment) maps_.pop_front();
}

void BlockIndex::tick(bool low_space) {
  low_space_ = low_space;
  if (env_.clock.now() >= retry_at_) scan_error_.reset();
  trim();
}

bool BlockIndex::complete() const {
  const auto& begin = oldest().begin();
  return begin.segment < first_segment_ || (begin.segment == first_segment_ && begin.offset == 0);
}

base::Result<LogCursor> BlockIndex::find(const Query& query) {
  LogCursor cursor;
  cursor.walk = {query.partition, query.begins, query.from, {}, {}};
  bool found = false;
  const auto search = [&](const BlockMap& map) {
    map.add_to(cursor);
    found = found || map.reaches(query.partition, query.from);
    return ends_search(map, query);
  };
  bool ended = search(open_);
  const auto keep_until = env_.clock.now() + kBlockMapLinger;
  for (auto it = maps_.rbegin(); it != maps_.rend() && !ended; ++it) {
    it->keep_until = keep_until;
    ended = search(it->map);
  }
  if (!ended && !complete())
    return base::fail(scan_error_.value_or(retry_later(base::Code::unavailable, "older blocks are being looked up")));
  if (!found) return base::fail(base::Code::not_found, "the requested LSN is older than the retained log");
  return cursor;
}

void BlockIndex::extend(const Query& query, std::function<void()> progress) {
  auto& wanted = wanted_.try_emplace({query.partition, query.begins}, query).first->second;
  wanted.from = std::min(wanted.from, query.from);
  if (progress) waiters_.push_back(std::move(progress));
  if (!scanning_) scan();
}

void BlockIndex::scan() {
  scanning_ = true;
  const auto before = oldest().begin();
  const auto end = before.offset > 0 ? before : JournalPosition{before.segment - 1, UINT64_MAX, before.sequence};
  const auto map = std::make_shared<base::Result<BlockMap>>(BlockMap());
  env_.executor.run(
      Lane::read, [map, end, &disk = env_.disk] { *map = BlockMap::scan(disk, end); },
      env_.lifetime.guard([this, before, map] { scanned(before, std::move(*map)); }));
}

void BlockIndex::scanned(const JournalPosition& before, base::Result<BlockMap> map) {
  if (!map) {
    scan_error_ = base::Error(base::Code::corrupt, "cannot read the journal: " + map.error().text);
    retry_at_ = env_.clock.now() + kBlockScanRetry;
  } else if (before == oldest().begin() && !complete()) {  // else the segment was retired meanwhile
    maps_.push_front({std::move(*map), env_.clock.now() + kBlockMapLinger});
  }
  std::erase_if(wanted_, [&](const auto& w) { return scan_error_ || complete() || ends_search(oldest(), w.second); });
  scanning_ = false;
  if (!wanted_.empty()) scan();
  trim();
  for (const auto& waiter : std::exchange(waiters_, {})) waiter();
}

size_t BlockIndex::bytes() const {
  size_t total = 0;
  for (const auto& cached : maps_) total += cached.map.bytes();
  return total;
}

void BlockIndex::trim() {
  const auto budget = env_.config.block_index_bytes;
  size_t total = bytes();
  while (!scanning_ && !maps_.empty() && maps_.front().keep_until <= env_.clock.now() &&
         (total > budget || !oldest().runs().memory)) {
    total -= oldest().bytes();
    maps_.pop_front();
  }
  if (total <= budget || spilling_) return;
  const auto held = std::find_if(maps_.begin(), maps_.end(), [](const Cached& c) { return c.map.run_bytes() > 0; });
  if (held != maps_.end()) spill(held->map);
}

// Without disk space the runs are dropped, which only makes reads slower.
void BlockIndex::spill(const BlockMap& map) {
  spilling_ = true;
  const auto runs = map.runs().memory;
  const auto stored = std::make_shared<FrameRuns>();
  auto write = [runs, stored, skip = low_space_, spiller = spiller_] {
    if (!skip) *stored = spiller->write(*runs).value_or(FrameRuns{});
  };
  env_.executor.run(Lane::read, std::move(write), env_.lifetime.guard([this, runs, stored] {
    spilling_ = false;
    for (auto& cached : maps_)
      if (cached.map.runs().memory == runs) cached.map.replace_runs(*stored);
    trim();
  }));
}

}  // namespace cantle::store
