// LogTail: the durable blocks of a quorum log that reads cannot see yet, and the point up to which they can.
//
// Each block follows the one before it, and the first follows visible(), unless recovery found damage.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/engine/state/fifo.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/store/journal/journal_format.h"

namespace cantle::store {

struct TailBlock {
  Frame frame;
  std::shared_ptr<File> file;
  std::string payload;
  bool held = false;     // the payload is in memory; otherwise it is read from the file
  bool damaged = false;  // only the header could be read
  bool mended = false;   // came from another replica, and is not stored at frame.at
  model::LogPoint end() const { return point_of(frame.header); }
};

class LogTail {
 public:
  LogTail(const model::LogPoint& visible, uint64_t log_time_ms) : visible_(visible), log_time_ms_(log_time_ms) {}

  void push(const Frame& frame, std::string payload, const std::shared_ptr<File>& file);
  // Drops the newest block's payload, which is then read from the journal when needed.
  void evict_newest();
  // Removes the first block and moves visible() to its end.
  void advance();
  // Both return the removed blocks that can be read from the journal, in log order.
  std::vector<TailBlock> truncate(model::Lsn keep);
  std::vector<TailBlock> drop();
  // Replaces a damaged block that has the same header, or fills the start of a gap. False if it fits nowhere.
  bool repair(const model::BlockHeader& h, std::string payload);

  // For recovery.
  void push_damaged(const Frame& frame);
  void note_missing_blocks() { hole_ = true; }
  void skip_to(const model::LogPoint& visible, uint64_t log_time_ms);

  const Fifo<TailBlock>& blocks() const { return blocks_; }
  const model::LogPoint& visible() const { return visible_; }  // in the memtable or the index
  uint64_t log_time_ms() const { return log_time_ms_; }        // at visible()
  uint64_t bytes() const { return bytes_; }                    // of all payloads
  uint64_t held_bytes() const { return held_bytes_; }          // of those in memory
  bool has_hole() const { return hole_; }
  // The next block after visible() is damaged or missing.
  bool blocked() const;
  std::optional<model::LogGap> first_gap() const;
  std::optional<model::LogPoint> point_at(model::Lsn last) const;
  const TailBlock* repaired_at(model::Lsn first) const;

 private:
  using Iterator = Fifo<TailBlock>::const_iterator;
  Iterator starting_at(model::Lsn first) const;
  Iterator first_break() const;
  model::LogPoint end_before(const Iterator& block) const;
  void count(const TailBlock& block);
  void uncount(TailBlock& block);
  void evict(TailBlock& block);

  Fifo<TailBlock> blocks_;
  model::LogPoint visible_;
  uint64_t log_time_ms_;
  uint64_t bytes_ = 0, held_bytes_ = 0;
  bool hole_ = false;
};

}  // namespace cantle::store
