// The steps shared by all readers of logs in the journal: opening segments, finding the next readable frame, and
// deciding what a damaged range means for a log.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "lib/store/journal/journal_format.h"

namespace cantle::store {

base::Result<std::shared_ptr<File>> open_for_scan(Disk& disk, uint64_t segment);

// Keeps a few segments open, and closes the oldest first. One thread at a time.
class SegmentFiles {
 public:
  explicit SegmentFiles(Disk& disk, size_t limit = 4) : disk_(disk), limit_(limit) {}
  base::Result<std::shared_ptr<File>> open(uint64_t segment);
  void close(uint64_t segment) { files_.erase(segment); }
  void close_below(uint64_t segment) { files_.erase(files_.begin(), files_.lower_bound(segment)); }

 private:
  Disk& disk_;
  size_t limit_;
  std::map<uint64_t, std::shared_ptr<File>> files_;
};

// Moves to the next frame with at least this sequence, or returns nothing at the end of the segment. Reads and checks
// the payload if wants_payload(frame). Searches past unreadable bytes if may_skip(), which returns a Result<bool>.
template <class WantsPayload, class MaySkip>
base::Result<std::optional<Frame>> next_frame(SegmentScanner& scanner, uint64_t sequence,
                                              const WantsPayload& wants_payload, const MaySkip& may_skip) {
  auto frame = scanner.look(false);
  const auto found = [&] { return frame && *frame && (*frame)->at.sequence >= sequence; };
  if (found() && wants_payload(**frame)) frame = scanner.look(true);
  if (!frame || found()) return frame;
  TRY_ASSIGN(const bool skip, may_skip());
  if (!skip) return std::nullopt;
  return scanner.search(sequence == 0 ? 0 : sequence - 1);
}
inline base::Result<bool> always_skip() { return true; }
base::Result<std::optional<Frame>> next_header(SegmentScanner& scanner, uint64_t sequence);

enum class LogDamage : uint8_t {
  none,         // another log's frame, a duplicate, or a repair whose gap simply remains
  next_block,   // only the payload of the log's next block is lost
  later_block,  // the same for a block that does not follow the log's end
  unknown,      // blocks, seals or truncations may be lost
};
// For a quorum log that ends at `end`. The damage stops at `to`; `first` is its first frame, if the header is readable.
LogDamage damage_to_log(const model::PartitionId& partition, const model::LogPoint& end,
                        const std::optional<Frame>& first, const JournalPosition& to);

}  // namespace cantle::store
