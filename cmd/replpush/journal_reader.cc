#include "cmd/replpush/journal_reader.h"

#include <algorithm>
#include <map>
#include <set>

#include "lib/common/base/check.h"
#include "lib/store/disk/root.h"
#include "lib/store/index/divide.h"
#include "lib/store/index/merge.h"
#include "lib/store/journal/block_map.h"
#include "lib/store/journal/journal_format.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/recovery.h"

namespace cantle::store {
namespace {

using base::Code;
using base::ok;
using model::LogPoint;
using model::Lsn;
using model::PartitionId;

constexpr size_t kReaderRunBytesMax = size_t{8} << 20;  // in memory; more go to temporary files

struct Mark {
  Lsn first;
  JournalPosition at;
  LogPoint before{};
};

// What was seen of one partition's own blocks.
struct PartLog {
  std::vector<Mark> marks;  // its first block in each segment
  Lsn oldest;               // first LSN of the first block; 0: none seen
  LogPoint before;          // what that block says came before it
  LogPoint end;
  std::vector<Mark> cuts;  // of a quorum table's: where it was cut, and the last LSN kept
  Mark last;               // the block where the last walk stopped: the next mostly goes on there; segment 0: none
  bool any() const { return oldest.value != 0; }
  // The mark of the segment that holds `lsn`, or the first mark.
  std::vector<Mark>::const_iterator find(Lsn lsn) const {
    const auto after = std::partition_point(marks.begin(), marks.end(), [lsn](const Mark& m) { return m.first <= lsn; });
    return after == marks.begin() ? after : after - 1;
  }
  bool lives(const Frame& f) const {
    return std::none_of(cuts.begin(), cuts.end(),
                        [&](const Mark& c) { return c.at > f.at && c.first < f.header.last(); });
  }
};

// In whose log an LSN of a partition stands.
struct Owner {
  PartitionId partition;
  std::optional<Lsn> upto;  // an ancestor: where its log ends for this partition
};

struct Origin {
  PartitionId parent;
  LogPoint at;
  uint64_t segment = 0;  // where the divide stands
};

}  // namespace

struct JournalReader::Impl {
  explicit Impl(Disk& d) : disk(d) {}

  base::Status advance(const JournalPosition& end);
  base::Result<bool> scan_segment(const JournalPosition& end);
  base::Status take(const Frame& frame);
  void map_block(const Frame& frame);
  void take_block(const Frame& frame);
  void take_truncate(const Frame& frame);
  base::Status take_divide(std::string_view payload, uint64_t segment);
  base::Status take_merge(std::string_view payload, uint64_t segment);
  void take_image(std::string_view payload);
  void forget_log(const PartitionId& partition);
  void forget_below(uint64_t segment);
  base::Result<bool> gone(uint64_t segment);

  // Whose own blocks hold an LSN of this partition's log.
  Owner owner(PartitionId partition, Lsn lsn) const;
  PartLog* own(const PartitionId& partition) {
    const auto it = logs.find(partition);
    return it == logs.end() ? nullptr : &it->second;
  }
  // Calls `each` with the partition's blocks from the one that holds `from` on, until it returns false.
  enum class Walked : uint8_t { done, stopped, gone };
  base::Result<Walked> walk(const PartitionId& partition, Lsn from, bool payload,
                            const std::function<base::Result<bool>(const Frame&, std::string_view)>& each);
  base::Result<Walked> walk_range(PartLog& log, const LogWalk& range, bool payload, const LogWalk::Each& each);

  Disk& disk;
  JournalPosition seen;  // sequence 0: nothing yet
  uint64_t kept = 0;     // the first segment; what stood in those before it is gone
  std::map<PartitionId, PartLog> logs;
  std::map<PartitionId, Origin> origins;
  std::vector<Divided> divides;
  std::vector<uint64_t> divide_segments;
  struct MergeSeen {
    Merged merged;
    uint64_t segment = 0;  // where it stands
  };
  std::map<PartitionId, MergeSeen> merges;  // by target
  struct MergedEnd {
    LogPoint at;
    uint64_t segment = 0;
  };
  std::map<PartitionId, MergedEnd> merged_at;              // where the logs of the two ended
  std::set<PartitionId> listed;                            // by the parts of a list of tenures that were met so far
  std::map<PartitionId, model::AssignmentId> assignments;  // the owner of each log, where known
  uint32_t next_part = 0;
  std::map<uint64_t, BlockMap> maps;  // by segment
  RunSpiller spiller{disk, std::string(kPositionsDir) + "/blocks.tmp"};
  Changes changes;
  uint64_t damaged = 0;
  SegmentFiles files{disk};
  SegmentScanner::Window window;  // of whoever walks: the next mostly begins where the last stopped
};

// Retired or recycled while we had it open?
base::Result<bool> JournalReader::Impl::gone(uint64_t segment) {
  TRY_ASSIGN(const bool there, disk.exists(segment_path(segment)));
  if (!there) files.close(segment);
  return !there;
}

base::Status JournalReader::Impl::advance(const JournalPosition& end) {
  if (end.sequence <= seen.sequence) return ok();
  if (seen.segment != end.segment) {  // segments may have been retired
    TRY_ASSIGN(const auto segments, list_segments(disk));
    const uint64_t oldest = std::max(kept, segments.empty() ? end.segment : segments.front());
    forget_below(oldest);
    if (seen.segment < oldest) seen = {oldest, 0, seen.sequence};
  }
  while (seen.sequence < end.sequence) {
    TRY_ASSIGN(const bool more, scan_segment(end));
    if (!more) break;
  }
  seen = end;
  return ok();
}

// From where we are to the end of that segment, or to `end`. False: there is nothing more.
base::Result<bool> JournalReader::Impl::scan_segment(const JournalPosition& end) {
  const bool last = seen.segment >= end.segment;
  auto file = files.open(seen.segment);
  if (!file && file.error().code != Code::not_found) return base::fail(std::move(file).error());
  if (file) {
    TRY_ASSIGN(const auto size, (*file)->size());
    SegmentScanner scanner(**file, seen.segment, seen.offset, last ? std::min(size, end.offset) : size);
    scanner.headers_only();
    for (;;) {
      TRY_ASSIGN(const auto frame, next_header(scanner, seen.sequence));
      if (!frame) break;
      if (seen.sequence != 0 && frame->at.sequence > seen.sequence) damaged++;
      seen = frame->end();
      scanner.pass(*frame);
      TRY(take(*frame));
    }
  }
  if (last) return false;
  seen = {seen.segment + 1, 0, seen.sequence};
  return true;
}

base::Status JournalReader::Impl::take(const Frame& frame) {
  if (model::is_log_block(frame.header.kind)) {
    take_block(frame);
    return ok();
  }
  if (frame.header.kind == model::BlockKind::truncate) {
    take_truncate(frame);
    changes.logs.insert(frame.header.partition);
    return ok();
  }
  const bool image = frame.header.kind == model::BlockKind::root_image;
  const bool merge = frame.header.kind == model::BlockKind::merge;
  if (!image && !merge && frame.header.kind != model::BlockKind::divide) return ok();
  TRY_ASSIGN(auto file, files.open(frame.at.segment));
  TRY_ASSIGN(const auto payload, file->read(frame.at.offset + kFrameAndHeader, frame.header.length));
  if (!wire::check_payload(frame.header, payload)) {
    damaged++;
    return ok();
  }
  changes.all = changes.all || !image;
  if (merge) return take_merge(payload, frame.at.segment);
  if (!image) return take_divide(payload, frame.at.segment);
  take_image(payload);
  return ok();
}

// The list of tenures that the writer has now. Of a partition that is not in it the copy was dropped: what was seen of
// it is of a log that has ended, and another tenure's would begin at the first LSN. A divided parent's goes on in its
// children's.
void JournalReader::Impl::take_image(std::string_view payload) {
  const auto image = decode_image(payload);
  if (!image || !image->has_tenures) return;
  if (image->part == 0) {
    listed.clear();
    next_part = 0;
  }
  if (image->part != next_part) return;
  next_part++;
  for (const auto& row : image->tenures) {
    listed.insert(row.partition);
    if (row.state != RowState::live) {
      assignments.try_emplace(row.partition, row.assignment);
      continue;
    }
    // After a crash there may be no list between the drop of one replica and the creation of the next.
    const auto before = std::exchange(assignments[row.partition], row.assignment);
    if (!before.none() && before != row.assignment && row.applied.lsn.value == 0) forget_log(row.partition);
  }
  if (next_part != image->parts) return;
  for (const auto& d : divides) listed.insert(d.parent);
  for (const auto& [partition, at] : merged_at) listed.insert(partition);
  const auto dropped = [&](const auto& entry) {
    if (listed.contains(entry.first)) return false;
    changes.logs.insert(entry.first);
    return true;
  };
  std::erase_if(logs, dropped);
  std::erase_if(origins, dropped);
  std::erase_if(merges, dropped);
  std::erase_if(assignments, dropped);
}

// Blocks name only their partition. A new replica of it must not inherit the blocks, split or merge of an earlier one.
void JournalReader::Impl::forget_log(const PartitionId& partition) {
  changes.logs.insert(partition);
  logs.erase(partition);
  origins.erase(partition);
  merges.erase(partition);
  merged_at.erase(partition);
}

base::Status JournalReader::Impl::take_divide(std::string_view payload, uint64_t segment) {
  TRY_ASSIGN(const auto note, decode_note(payload));
  Divided d;
  d.attempt = note.attempt;
  d.parent = note.parent;
  d.low = note.low.partition;
  d.high = note.high.partition;
  d.at = note.at;
  d.point = note.point;
  d.has_low = !note.low.assignment.none();
  d.has_high = !note.high.assignment.none();
  if (d.has_low) origins[d.low] = {d.parent, d.at, segment};
  if (d.has_high) origins[d.high] = {d.parent, d.at, segment};
  divides.push_back(std::move(d));
  divide_segments.push_back(segment);
  return ok();
}

base::Status JournalReader::Impl::take_merge(std::string_view payload, uint64_t segment) {
  TRY_ASSIGN(const auto note, decode_merge_note(payload));
  Merged m;
  m.attempt = note.attempt;
  m.low = {note.low.partition, note.low.assignment, note.low.at};
  m.high = {note.high.partition, note.high.assignment, note.high.at};
  m.target = note.target.partition;
  m.start = note.start();
  for (const auto* log : {&m.low, &m.high}) merged_at[log->partition] = {log->at, segment};
  origins.erase(m.target);
  merges[note.target.partition] = {std::move(m), segment};
  return ok();
}

void JournalReader::Impl::take_truncate(const Frame& frame) {
  PartLog* log = own(frame.header.partition);
  const LogPoint keep = before_of(frame.header);
  if (log == nullptr || keep.lsn >= log->end.lsn) return;
  if (keep.lsn < log->oldest) {
    *log = {};
    return;
  }
  log->end = keep;
  while (!log->marks.empty() && log->marks.back().first > keep.lsn) log->marks.pop_back();
  if (log->last.first > keep.lsn) log->last = {};
  log->cuts.push_back({keep.lsn, frame.at});
}

void JournalReader::Impl::map_block(const Frame& frame) {
  if (!maps.empty() && maps.rbegin()->first != frame.at.segment) {
    auto& full = maps.rbegin()->second;
    full.seal();
    size_t bytes = 0;
    for (const auto& [segment, map] : maps) bytes += map.run_bytes();
    if (bytes > kReaderRunBytesMax) full.replace_runs(spiller.write(*full.runs().memory).value_or(FrameRuns{}));
  }
  maps.try_emplace(maps.end(), frame.at.segment, frame.at)->second.add(frame);
}

void JournalReader::Impl::take_block(const Frame& frame) {
  const auto& h = frame.header;
  const LogPoint before = before_of(h);
  // A log that begins at the first LSN goes on from no parent's, whatever an older tenure of the partition did.
  if (h.first.value == 1) {
    forget_log(h.partition);
    assignments.erase(h.partition);
  }
  auto& log = logs[h.partition];
  // A log that begins again: another tenure of the partition.
  if (log.any() && h.first <= log.end.lsn) log = {};
  if (!log.any()) {
    log.oldest = h.first;
    log.before = before;
  }
  if (log.marks.empty() || log.marks.back().at.segment != frame.at.segment)
    log.marks.push_back({h.first, frame.at, before});
  map_block(frame);
  changes.logs.insert(h.partition);
  log.end = point_of(h);
}

void JournalReader::Impl::forget_below(uint64_t segment) {
  kept = std::max(kept, segment);
  files.close_below(segment);
  maps.erase(maps.begin(), maps.lower_bound(segment));
  const auto splits = std::erase_if(divide_segments, [&](uint64_t at) { return at < segment; });
  divides.erase(divides.begin(), divides.begin() + static_cast<ptrdiff_t>(splits));
  const auto retired = [&](const auto& entry) { return entry.second.segment < segment; };
  std::erase_if(merges, retired);
  std::erase_if(merged_at, retired);
  for (auto it = logs.begin(); it != logs.end();) {
    auto& log = it->second;
    if (log.last.at.segment < segment) log.last = {};
    std::erase_if(log.cuts, [&](const Mark& c) { return c.at.segment < segment; });
    const auto keep =
        std::find_if(log.marks.begin(), log.marks.end(), [&](const Mark& m) { return m.at.segment >= segment; });
    if (keep == log.marks.begin()) {
      ++it;
    } else if (keep == log.marks.end()) {
      it = logs.erase(it);
    } else {
      log.oldest = keep->first;  // a mark stands at the first block of each segment
      log.before = keep->before;
      log.marks.erase(log.marks.begin(), keep);
      ++it;
    }
  }
  changes.all = true;
}

Owner JournalReader::Impl::owner(PartitionId partition, Lsn lsn) const {
  Owner owner{partition, {}};
  for (auto it = origins.find(partition); it != origins.end() && lsn <= it->second.at.lsn;
       it = origins.find(owner.partition))
    owner = {it->second.parent, it->second.at.lsn};
  if (const auto it = merged_at.find(owner.partition); it != merged_at.end() && !owner.upto)
    owner.upto = it->second.at.lsn;
  return owner;
}

base::Result<JournalReader::Impl::Walked> JournalReader::Impl::walk(
    const PartitionId& partition, Lsn from, bool payload,
    const std::function<base::Result<bool>(const Frame&, std::string_view)>& each) {
  PartLog* log = own(partition);
  CHECK(log != nullptr && log->any());
  auto mark = log->find(from);
  const bool goes_on = log->last.at.segment != 0 && mark->first <= log->last.first && log->last.first <= from;
  base::Result<Walked> walked = Walked::done;
  for (const auto first = mark; mark != log->marks.end() && walked == Walked::done; ++mark) {
    const auto start = goes_on && mark == first ? log->last.at : mark->at;
    LogCursor cursor;
    cursor.walk = {partition, 0, from, {}, {}};
    maps.at(mark->at.segment).add_to(cursor);
    cursor.each_range([&](const JournalPosition& begin, const JournalPosition& end) {
      walked = walk_range(*log, {partition, 0, from, begin.offset < start.offset ? start : begin, end}, payload, each);
      return walked == Walked::done;
    });
  }
  return walked;
}

base::Result<JournalReader::Impl::Walked> JournalReader::Impl::walk_range(PartLog& log, const LogWalk& range,
                                                                          bool payload, const LogWalk::Each& each) {
  auto at = range.at;
  auto file = files.open(at.segment);
  if (!file && file.error().code == Code::not_found) return Walked::gone;
  if (!file) return base::fail(std::move(file).error());
  SegmentScanner scanner(**file, at.segment, at.offset, range.end.offset);
  scanner.lend(std::move(window));
  const struct GiveBack {
    SegmentScanner& scanner;
    SegmentScanner::Window& window;
    ~GiveBack() { window = scanner.take(); }
  } give_back{scanner, window};
  const auto wanted = [&](const Frame& f) {
    return model::is_log_block(f.header.kind) && f.header.partition == range.partition &&
           f.header.last() >= range.from && log.lives(f);
  };
  const auto wants_payload = [&](const Frame& f) { return payload && wanted(f); };
  while (scanner.offset() < range.end.offset) {
    bool lost = false;
    const auto still_there = [&]() -> base::Result<bool> {
      TRY_ASSIGN(lost, gone(at.segment));
      return !lost;
    };
    TRY_ASSIGN(const auto frame, next_frame(scanner, at.sequence, wants_payload, still_there));
    if (lost) return Walked::gone;
    if (!frame) break;
    at.sequence = frame->at.sequence + 1;
    const auto& h = frame->header;
    if (wanted(*frame)) {
      log.last = {h.first, frame->at};
      TRY_ASSIGN(const bool go_on, each(*frame, scanner.payload()));
      if (!go_on || h.last() >= log.end.lsn) return Walked::stopped;
    }
    scanner.pass(*frame);
  }
  return Walked::done;
}

// --- the door -----------------------------------------------------------------------------------

JournalReader::JournalReader(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
JournalReader::~JournalReader() = default;

base::Result<std::unique_ptr<JournalReader>> JournalReader::open(Disk& disk) {
  return std::unique_ptr<JournalReader>(new JournalReader(std::make_unique<Impl>(disk)));
}

base::Status JournalReader::advance(const JournalPosition& durable_end) { return impl_->advance(durable_end); }
const std::vector<Divided>& JournalReader::divides() const { return impl_->divides; }
JournalReader::Changes JournalReader::take_changes() { return std::exchange(impl_->changes, {}); }
uint64_t JournalReader::damaged_places() const { return impl_->damaged; }

uint64_t JournalReader::first_needed(const std::map<PartitionId, Lsn>& from) const {
  uint64_t first = from.empty() ? UINT64_MAX : impl_->seen.segment;
  for (const auto& [partition, lsn] : from) {
    if (const auto last = end(partition); !last || lsn > last->lsn) continue;
    const auto* log = impl_->own(impl_->owner(partition, lsn).partition);
    if (log == nullptr || !log->any() || lsn < log->oldest) return impl_->kept;  // it may need merged logs
    first = std::min(first, log->find(lsn)->at.segment);
  }
  return first;
}

base::Result<uint64_t> JournalReader::release_below(uint64_t segment) {
  if (segment <= impl_->kept) return impl_->kept;
  // Callers fall back on the index, so it must have everything that is released.
  TRY_ASSIGN(const auto roots, Roots::read(impl_->disk));
  segment = std::min(segment, roots.older() == nullptr ? 0 : roots.older()->applied.segment);
  if (segment > impl_->kept) impl_->forget_below(segment);
  return impl_->kept;
}

std::optional<LogPoint> JournalReader::end(const PartitionId& partition) const {
  // Its last blocks may be damaged.
  if (const auto it = impl_->merged_at.find(partition); it != impl_->merged_at.end()) return it->second.at;
  if (const auto* log = impl_->own(partition); log != nullptr && log->any()) return log->end;
  if (const auto it = impl_->merges.find(partition); it != impl_->merges.end()) return it->second.merged.start;
  // Divided, and nothing since; unless what came since is gone with the divide.
  const auto it = impl_->origins.find(partition);
  if (it == impl_->origins.end() || it->second.segment < impl_->kept) return std::nullopt;
  return it->second.at;
}

const Merged* JournalReader::merge_into(const PartitionId& target) const {
  const auto it = impl_->merges.find(target);
  return it == impl_->merges.end() ? nullptr : &it->second.merged;
}

std::optional<Lsn> JournalReader::oldest(const PartitionId& partition) const {
  std::optional<Lsn> found;
  auto p = partition;
  for (;;) {
    if (const auto* log = impl_->own(p); log != nullptr && log->any()) found = log->oldest;
    const auto it = impl_->origins.find(p);
    if (it == impl_->origins.end()) return found;
    p = it->second.parent;
  }
}

base::Result<Contains> JournalReader::contains(const PartitionId& partition, const LogPoint& point) {
  if (point.lsn.value == 0) return Contains::yes;
  for (auto it = impl_->origins.find(partition); it != impl_->origins.end();
       it = impl_->origins.find(it->second.parent))
    if (it->second.at == point) return Contains::yes;
  const auto owner = impl_->owner(partition, point.lsn).partition;
  if (const auto it = impl_->merges.find(owner); it != impl_->merges.end() && it->second.merged.start == point)
    return Contains::yes;
  const auto* log = impl_->own(owner);
  if (log == nullptr || !log->any()) return Contains::gone;
  if (point == log->before || point == log->end) return Contains::yes;
  if (point.lsn > log->end.lsn) return Contains::no;
  if (point.lsn < log->oldest) return Contains::gone;
  Contains answer = Contains::no;
  TRY_ASSIGN(const auto walked,
             impl_->walk(owner, point.lsn, false, [&](const Frame& f, std::string_view) -> base::Result<bool> {
               const auto& h = f.header;
               if (point_of(h) == point) answer = Contains::yes;
               return false;
             }));
  return walked == Impl::Walked::gone ? Contains::gone : answer;
}

base::Result<LogPart> JournalReader::read(const PartitionId& partition, Lsn from, size_t max_bytes, const Each& each) {
  LogPart part;
  part.next = {std::max<uint64_t>(from.value, 1)};
  const auto finish = end(partition);
  size_t bytes = 0;
  bool any = false, enough = false;
  while (finish && part.next <= finish->lsn && bytes < max_bytes) {
    const auto [owner, upto] = impl_->owner(partition, part.next);
    const auto* log = impl_->own(owner);
    if (log == nullptr || !log->any() || part.next < log->oldest) {
      part.gone = !any;
      return part;
    }
    const Lsn before = part.next;
    bool hole = false;
    TRY_ASSIGN(const auto walked,
               impl_->walk(owner, part.next, true, [&](const Frame& f, std::string_view payload) -> base::Result<bool> {
                 hole = f.header.first > part.next;
                 if (hole) {  // told by itself: what comes before it is given first
                   if (!any) part.next = f.header.first;
                   return false;
                 }
                 TRY_ASSIGN(const bool wanted, each(f.header, payload));
                 enough = !wanted;
                 if (enough) return false;
                 any = true;
                 part.next = f.header.last().next();
                 bytes += payload.size();
                 return bytes < max_bytes;
               }));
    if (walked == Impl::Walked::gone) {
      part.gone = !any;
      return part;
    }
    if (hole) {
      part.gap = !any;
      return part;
    }
    if (enough) return part;
    if (part.next == before) {  // the last blocks of this log are damaged
      part.gap = !any;
      if (part.gap) part.next = upto.value_or(log->end.lsn).next();
      return part;
    }
  }
  return part;
}

}  // namespace cantle::store
