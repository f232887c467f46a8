// KeptBlocks: the newest blocks of a leader's log, which stay in memory so that they can be sent again.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>

#include "cmd/partd/quorum/logic/catch_up_rate.h"
#include "lib/common/base/check.h"
#include "lib/common/model/block.h"

namespace cantle::proto::quorum {

constexpr size_t kKeptMax = size_t{32} << 20;        // per leader
constexpr size_t kKeptForComing = size_t{64} << 10;  // for a follower whose stream is being opened
constexpr size_t kKeptForJoined = size_t{4} << 20;   // for a joined follower, even beyond the leader's share
constexpr size_t kKeptTogether = size_t{128} << 20;  // per server

// The memory budget of a server's leaders. Above `most`, each gets an equal share of at least `least`, and followers
// that lag further are served from the journal. A leader shrinks only on its next input, so the total can reach twice
// `most`.
struct KeptRoom {
  size_t most = kKeptTogether, least = kKeptForComing;
  size_t bytes = 0, leaders = 0;  // leaders that keep a block
  CatchUpRate catch_up{};         // also shared by the leaders
  size_t share() const { return bytes <= most ? SIZE_MAX : std::max(least, most / std::max<size_t>(leaders, 1)); }
};

struct PlacedBlock {
  model::Lsn first;
  model::LogPoint end;
  size_t bytes = 0;
};

class KeptBlocks {
 public:
  explicit KeptBlocks(KeptRoom* room) : room_(room) {}  // null: no shared budget
  ~KeptBlocks() { set_bytes(0); }
  KeptBlocks(const KeptBlocks&) = delete;
  KeptBlocks& operator=(const KeptBlocks&) = delete;

  void push(const PlacedBlock& block) {
    CHECK(blocks_.empty() || block.first > blocks_.back().end.lsn);
    blocks_.push_back(block);
    set_bytes(bytes_ + block.bytes);
  }
  void pop() {
    CHECK(!blocks_.empty());
    set_bytes(bytes_ - blocks_.front().bytes);
    blocks_.pop_front();
  }
  void clear() {
    blocks_.clear();
    set_bytes(0);
  }

  // Whether everything from `first` to the end of the log is kept.
  bool covers(model::Lsn first, model::Lsn log_end) const {
    return blocks_.empty() ? first == log_end.next() : first >= blocks_.front().first;
  }
  const std::deque<PlacedBlock>& blocks() const { return blocks_; }
  size_t bytes() const { return bytes_; }
  size_t share() const { return room_ == nullptr ? SIZE_MAX : room_->share(); }

 private:
  void set_bytes(size_t bytes) {
    if (room_ != nullptr) {
      room_->bytes = room_->bytes - bytes_ + bytes;
      room_->leaders = room_->leaders - (bytes_ > 0 ? 1 : 0) + (bytes > 0 ? 1 : 0);
    }
    bytes_ = bytes;
  }

  KeptRoom* room_;
  std::deque<PlacedBlock> blocks_;
  size_t bytes_ = 0;
};

}  // namespace cantle::proto::quorum
