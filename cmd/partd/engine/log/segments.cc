#include "cmd/partd/engine/log/segments.h"

#include <algorithm>
#include <set>
#include <utility>

#include "lib/store/journal/log_scan.h"

namespace cantle::store {
namespace {

constexpr size_t kLastLsnsMax = 32768;  // 2 MiB, for the newest segments
constexpr size_t kLastLsnsSampled = 4;  // for each older one

void note_frame_time(SegmentInfo& info, uint64_t ms) {
  info.newest_ms = std::max(info.newest_ms, ms);
  if (ms != 0 && (info.oldest_ms == 0 || ms < info.oldest_ms)) info.oldest_ms = ms;
}

// The headers of a segment's frames, in order, past what cannot be read. For the background.
void each_header(Disk& disk, uint64_t segment, uint64_t limit, const std::function<void(const Frame&)>& see) {
  auto file = disk.open(segment_path(segment), OpenMode::read);
  if (!file) return;
  SegmentScanner scanner(**file, segment, 0, limit);
  scanner.headers_only();
  for (;;) {
    const auto frame = next_header(scanner, 0);
    if (!frame || !*frame) break;
    see(**frame);
    scanner.pass(**frame);
  }
  (*file)->drop_cache();
}

}  // namespace

void Segments::note_segment(const Frame& frame) {
  if (current_ == nullptr || current_->first != frame.at.segment)
    current_ = &*segments_.try_emplace(frame.at.segment).first;
  auto& segment = current_->second;
  if (frame.at.offset == 0) segment.known = true;  // we see all of it
  note_frame_time(segment, frame.header.leader_ms);
  blocks_.add(frame);
}

void Segments::note_map(const BlockMap& map) {
  const auto segment = segments_.find(map.begin().segment);
  if (segment == segments_.end()) return;
  map.raise_last_lsns(segment->second.last);
  size_t entries = 0;
  for (auto it = segment; it != segments_.begin(); --it) {
    if (entries > kLastLsnsMax) sample(it->second);
    entries += it->second.last.size();
  }
}

// One log that needs the segment is enough to keep it. If none of the sample does, retention reads the segment.
void Segments::sample(SegmentInfo& info) const {
  if (info.last.size() <= kLastLsnsSampled) return;
  std::map<model::PartitionId, model::Lsn> kept;
  for (const auto& [partition, last] : info.last) {
    const Log* log = catalog_.find_log(partition);
    if (kept.size() < kLastLsnsSampled && log != nullptr && wants(&log->row(), last)) kept.emplace(partition, last);
  }
  info.last = std::move(kept);
  info.sampled = std::exchange(info.known, false);
}

uint64_t Segments::oldest_ms() const {
  if (segments_.empty()) return 0;
  const auto& info = segments_.begin()->second;
  return info.known || info.sampled ? info.oldest_ms : 0;
}

void Segments::hold_file(uint64_t segment, const std::shared_ptr<File>& file) {
  auto& files = (current_ != nullptr && current_->first == segment ? current_->second : segments_[segment]).files;
  if (files.empty() || file.owner_before(files.back()) || files.back().owner_before(file)) files.push_back(file);
}

bool Segments::wants(const TenureRow* row, model::Lsn last) const {
  if (row == nullptr || row->state == RowState::ended) return false;
  // A dropped quorum replica may have the only history for a watch, because its successors start from snapshots.
  if (row->state == RowState::trash && !row->quorum) return false;
  const auto from = needed_from_.find({row->partition, row->assignment});
  return from == needed_from_.end() || last >= from->second;
}

// Whether a replica needs a block in the segment, of its own log or an ancestor's.
bool Segments::needed(uint64_t number, const SegmentInfo& info) const {
  if (holder_.segment == number && wants(catalog_.find_row(holder_.id), holder_.last)) return true;
  // The highest LSNs go first, so each partition needs only one visit.
  std::vector<std::pair<model::Lsn, model::PartitionId>> stack;
  stack.reserve(info.last.size());
  for (const auto& [partition, last] : info.last) stack.emplace_back(last, partition);
  std::sort(stack.begin(), stack.end());
  std::set<model::PartitionId> visited;
  while (!stack.empty()) {
    const auto [last, partition] = stack.back();
    stack.pop_back();
    if (!visited.insert(partition).second) continue;
    auto rows = catalog_.others_of(partition);
    if (const Log* log = catalog_.find_log(partition)) rows.push_back(&log->row());
    for (const auto* row : rows) {
      for (const auto& child : row->children) stack.emplace_back(last, child);
      if (!wants(row, last)) continue;
      holder_ = {number, {row->partition, row->assignment}, last};
      return true;
    }
  }
  return false;
}

// Completes a segment's SegmentInfo from its headers, in the background.
void Segments::learn(uint64_t number, std::function<void()> done) {
  if (learning_) return;
  learning_ = true;
  auto info = std::make_shared<SegmentInfo>();
  auto task = [number, info, &disk = env_.disk, limit = env_.config.segment_bytes]() -> void {
    each_header(disk, number, limit, [&info](const Frame& f) {
      const auto& h = f.header;
      note_frame_time(*info, h.leader_ms);
      if (is_log_block(h.kind)) info->last[h.partition] = std::max(info->last[h.partition], h.last());
    });
  };
  env_.executor.run(Lane::background, std::move(task),
                    env_.lifetime.guard([this, number, info, done = std::move(done)] {
                      learning_ = false;
                      const auto it = segments_.find(number);
                      if (it == segments_.end()) return;
                      info->files = std::move(it->second.files);
                      it->second = *info;
                      current_ = nullptr;
                      it->second.known = true;
                      if (done) done();
                    }));
}

}  // namespace cantle::store
