#include "cmd/partd/engine/log/segments.h"

#include <algorithm>

#include "lib/store/journal/log_scan.h"

namespace cantle::store {

void each_header(Disk& disk, uint64_t segment, uint64_t limit, const std::function<bool(const Frame&)>& see) {
  auto file = disk.open(segment_path(segment), OpenMode::read);
  if (!file) return;
  SegmentScanner scanner(**file, segment, 0, limit);
  scanner.headers_only();
  for (;;) {
    const auto frame = next_header(scanner, 0);
    if (!frame || !*frame) break;
    if (!see(**frame)) return;
    scanner.pass(**frame);
  }
  (*file)->drop_cache();
}

void Segments::note_segment(const Frame& frame) {
  if (current_ == nullptr || current_->first != frame.at.segment) {
    current_ = &*segments_.try_emplace(frame.at.segment).first;
    current_last_.clear();
  }
  auto& segment = current_->second;
  if (frame.at.offset == 0) segment.known = true;  // we see all of it
  segment.newest_ms = std::max(segment.newest_ms, frame.header.leader_ms);
  if (is_log_block(frame.header.kind)) {
    auto& last = current_last_.in(segment.last, frame.header.partition);
    last = std::max(last, frame.header.last());
  }
}

void Segments::hold_file(uint64_t segment, const std::shared_ptr<File>& file) {
  auto& files = (current_ != nullptr && current_->first == segment ? current_->second : segments_[segment]).files;
  if (files.empty() || file.owner_before(files.back()) || files.back().owner_before(file)) files.push_back(file);
}

// Does somebody still need a block of that segment?
bool Segments::needed(uint64_t, const SegmentInfo& info) const {
  std::multimap<model::PartitionId, model::PartitionId> parents;
  for (const auto& [id, other] : catalog_.others())
    for (const auto& child : other.children) parents.emplace(child, id.partition);
  const auto wants = [&](const TenureRow& row) {
    const auto it = needed_from_.find({row.partition, row.assignment});
    const model::Lsn from = it == needed_from_.end() ? model::Lsn{} : it->second;
    // Its own log, and its ancestors'.
    std::vector<model::PartitionId> line = {row.partition};
    for (size_t i = 0; i < line.size(); i++)
      for (auto [p, end] = parents.equal_range(line[i]); p != end; ++p)
        if (std::find(line.begin(), line.end(), p->second) == line.end()) line.push_back(p->second);
    return std::any_of(line.begin(), line.end(), [&](const auto& p) {
      const auto last = info.last.find(p);
      return last != info.last.end() && last->second >= from;
    });
  };
  for (const auto& [partition, log] : catalog_.live())
    if (wants(log->row())) return true;
  // A dropped quorum replica may have the only history for a watch, because its successors start from snapshots.
  return std::any_of(catalog_.others().begin(), catalog_.others().end(), [&](const auto& other) {
    const auto& row = other.second;
    return (row.state == RowState::aside || (row.state == RowState::trash && row.quorum)) && wants(row);
  });
}

// What a segment from before the last start holds: its headers are read in the background.
void Segments::learn(uint64_t number) {
  if (learning_) return;
  learning_ = true;
  auto info = std::make_shared<SegmentInfo>();
  auto task = [number, info, &disk = env_.disk, limit = env_.config.segment_bytes]() -> void {
    each_header(disk, number, limit, [&info](const Frame& f) {
      const auto& h = f.header;
      info->newest_ms = std::max(info->newest_ms, h.leader_ms);
      if (is_log_block(h.kind)) info->last[h.partition] = std::max(info->last[h.partition], h.last());
      return true;
    });
  };
  env_.executor.run(Lane::background, std::move(task), env_.lifetime.guard([this, number, info] {
    learning_ = false;
    const auto it = segments_.find(number);
    if (it == segments_.end()) return;
    info->files = std::move(it->second.files);
    it->second = *info;
    current_ = nullptr;
    it->second.known = true;
  }));
}

}  // namespace cantle::store
