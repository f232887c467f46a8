#include "lib/store/journal/block_map.h"

#include <algorithm>
#include <utility>

#include "lib/store/journal/log_scan.h"

namespace cantle::store {
namespace {

constexpr uint64_t kFrameRunBytes = uint64_t{16} << 10;  // only a single frame may be longer
constexpr size_t kFrameRunsPerRead = 64;
constexpr uint64_t kSpillFileBytes = uint64_t{64} << 20;

// The first run that may hold `lsn` or a later block.
size_t first_frame_run(const LogCursor::Part& part, model::Lsn lsn) {
  size_t low = part.first, high = part.first + part.count;
  while (low < high) {
    const size_t middle = low + (high - low) / 2;
    const auto run = part.runs.read(middle, 1);
    if (!run.empty() && run.front().highest < lsn)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

bool each_frame_run(const LogCursor::Part& part, model::Lsn lsn, const LogCursor::Visit& visit) {
  if (part.count == 0) return visit(part.begin, part.end);
  auto reached = part.begin;
  for (size_t i = first_frame_run(part, lsn), end = part.first + part.count; i < end; i += kFrameRunsPerRead) {
    const auto runs = part.runs.read(i, std::min(kFrameRunsPerRead, end - i));
    if (runs.empty()) return visit(reached, part.end);
    for (const auto& run : runs) {
      reached.offset = run.end * kFrameAlign;
      if (!visit(JournalPosition{reached.segment, run.begin * kFrameAlign, reached.sequence}, reached)) return false;
    }
  }
  return true;
}

}  // namespace

std::vector<FrameRun> FrameRuns::read(size_t first, size_t count) const {
  if (memory) return {memory->data() + first, memory->data() + first + count};
  if (!file) return {};
  std::vector<FrameRun> runs(count);
  const size_t size = count * sizeof(FrameRun);
  if (file->read(offset + first * sizeof(FrameRun), reinterpret_cast<char*>(runs.data()), size).value_or(0) != size)
    runs.clear();
  return runs;
}

base::Result<FrameRuns> RunSpiller::write(const std::vector<FrameRun>& runs) {
  auto file = file_.lock();
  if (!file || size_ >= kSpillFileBytes) {
    TRY_ASSIGN(file, disk_.open(path_, OpenMode::create));
    TRY(disk_.remove(path_));
    file_ = file;
    size_ = 0;
  }
  const size_t size = runs.size() * sizeof(FrameRun);
  TRY(file->write(size_, {reinterpret_cast<const char*>(runs.data()), size}));
  return FrameRuns{nullptr, file, std::exchange(size_, size_ + size)};
}

void LogCursor::each_range(const Visit& visit) const {
  for (size_t i = parts.size(); i > 0; i--)
    if (!each_frame_run(parts[i - 1], walk.from, visit)) return;
}

base::Status LogCursor::run(const LogWalk::Open& open, bool payload, const LogWalk::Each& each) const {
  base::Status status = base::ok();
  bool more = true;
  const LogWalk::Each see = [&](const Frame& frame, std::string_view bytes) -> base::Result<bool> {
    TRY_ASSIGN(more, each(frame, bytes));
    return more;
  };
  const auto visit = [&](const JournalPosition& begin, const JournalPosition& end) {
    auto range = walk;
    range.at = begin;
    range.end = end;
    status = range.run(truncations, epochs, open, payload, see);
    return status && more;
  };
  each_range(visit);
  return status;
}

base::Result<BlockMap> BlockMap::scan(Disk& disk, const JournalPosition& end) {
  BlockMap map({end.segment, 0, end.sequence});
  const auto file = open_for_scan(disk, end.segment);
  if (!file && file.error().code == base::Code::not_found) return map;
  if (!file) return base::fail(file.error());
  TRY_ASSIGN(const auto size, (*file)->size());
  SegmentScanner scanner(**file, end.segment, 0, std::min(size, end.offset));
  scanner.headers_only();
  for (uint64_t next = 0; next < end.sequence; next = map.end_.sequence) {
    TRY_ASSIGN(const auto frame, next_header(scanner, next));
    if (!frame || frame->at >= end) break;
    if (next == 0) map.begin_.sequence = frame->at.sequence;
    map.add(*frame);
    scanner.pass(*frame);
  }
  map.seal();
  return map;
}

void BlockMap::add(const Frame& frame) {
  const auto& h = frame.header;
  end_ = frame.end();
  if (h.kind == model::BlockKind::truncate) truncations_.push_back({h.partition, h.prev_lsn, frame.at});
  if (!is_log_block(h.kind)) return;
  auto& [lowest, runs] = growing_[h.partition];
  lowest = std::min(lowest, h.first);
  FrameRun run{runs.empty() ? h.last() : std::max(h.last(), runs.back().highest),
               static_cast<uint32_t>(frame.at.offset / kFrameAlign), static_cast<uint32_t>(end_.offset / kFrameAlign)};
  if (!runs.empty() && runs.back().end == run.begin && run.end - runs.back().begin <= kFrameRunBytes / kFrameAlign) {
    run.begin = runs.back().begin;
    runs.back() = run;
    return;
  }
  runs.push_back(run);
  run_count_++;
}

void BlockMap::seal() {
  const auto logs = std::exchange(growing_, {});
  entries_.reserve(logs.size());
  for (const auto& [partition, log] : logs)
    entries_.push_back({partition, log.lowest, log.runs.back().highest, 0, static_cast<uint32_t>(log.runs.size())});
  std::sort(entries_.begin(), entries_.end(), [](const Entry& a, const Entry& b) { return a.partition < b.partition; });
  auto all = std::make_shared<std::vector<FrameRun>>();
  all->reserve(run_count_);
  for (auto& entry : entries_) {
    const auto& runs = logs.find(entry.partition)->second.runs;
    entry.first = static_cast<uint32_t>(all->size());
    all->insert(all->end(), runs.begin(), runs.end());
  }
  runs_.memory = std::move(all);
}

const BlockMap::Entry* BlockMap::find(const model::PartitionId& partition) const {
  const auto it =
      std::partition_point(entries_.begin(), entries_.end(), [&](const Entry& e) { return e.partition < partition; });
  return it != entries_.end() && it->partition == partition ? &*it : nullptr;
}

bool BlockMap::reaches(const model::PartitionId& partition, model::Lsn lsn) const {
  if (const auto* entry = find(partition)) return entry->lowest <= lsn;
  const auto log = growing_.find(partition);
  return log != growing_.end() && log->second.lowest <= lsn;
}

void BlockMap::add_to(LogCursor& cursor) const {
  const auto& walk = cursor.walk;
  for (const auto& truncation : truncations_)
    if (truncation.partition == walk.partition) cursor.truncations.cut(truncation.keep, truncation.at);
  if (const auto* entry = find(walk.partition); entry != nullptr && entry->highest >= walk.from)
    cursor.parts.push_back({begin_, end_, runs_, entry->first, entry->count});
  const auto log = growing_.find(walk.partition);
  if (log == growing_.end()) return;
  const auto& runs = log->second.runs;
  const auto first =
      std::partition_point(runs.begin(), runs.end(), [&](const auto& r) { return r.highest < walk.from; });
  if (first == runs.end()) return;
  const auto copy = std::make_shared<const std::vector<FrameRun>>(first, runs.end());
  cursor.parts.push_back({begin_, end_, {copy, nullptr}, 0, copy->size()});
}

void BlockMap::raise_last_lsns(std::map<model::PartitionId, model::Lsn>& last) const {
  for (const auto& entry : entries_) {
    auto& lsn = last[entry.partition];
    lsn = std::max(lsn, entry.highest);
  }
}

size_t BlockMap::bytes() const {
  return sizeof(BlockMap) + entries_.size() * sizeof(Entry) + truncations_.size() * sizeof(Truncation) + run_bytes();
}

void BlockMap::footprint(const model::PartitionId& partition, base::Footprint& f) const {
  const auto log = growing_.find(partition);
  if (log == growing_.end()) return;
  f.add(&*log);
  f.add(&log->second.runs.back());
}

}  // namespace cantle::store
