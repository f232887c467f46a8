#include "lib/store/journal/log_scan.h"

#include <utility>

namespace cantle::store {

base::Result<std::shared_ptr<File>> open_for_scan(Disk& disk, uint64_t segment) {
  TRY_ASSIGN(auto file, disk.open(segment_path(segment), OpenMode::read));
  return std::shared_ptr<File>(std::move(file));
}

base::Result<std::shared_ptr<File>> SegmentFiles::open(uint64_t segment) {
  if (const auto it = files_.find(segment); it != files_.end()) return it->second;
  TRY_ASSIGN(auto file, open_for_scan(disk_, segment));
  if (files_.size() >= limit_) files_.erase(files_.begin());
  return files_[segment] = std::move(file);
}

base::Result<std::optional<Frame>> next_header(SegmentScanner& scanner, uint64_t sequence) {
  return next_frame(
      scanner, sequence, [](const Frame&) { return false; }, always_skip);
}

LogDamage damage_to_log(const model::PartitionId& partition, const model::LogPoint& end,
                        const std::optional<Frame>& first, const JournalPosition& to) {
  if (!first || to.sequence != first->at.sequence + 1) return LogDamage::unknown;
  const auto& h = first->header;
  if (h.partition != partition || model::is_mended(h.kind)) return LogDamage::none;
  if (!model::is_log_block(h.kind)) return LogDamage::unknown;
  if (h.last() <= end.lsn) return LogDamage::none;
  return before_of(h) == end ? LogDamage::next_block : LogDamage::later_block;
}

}  // namespace cantle::store
