#include "cmd/partd/engine/state/log_tail.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::store {

using model::LogPoint;
using model::Lsn;

void LogTail::push(const Frame& frame, std::string payload, const std::shared_ptr<File>& file) {
  blocks_.push_back({.frame = frame, .file = file, .payload = std::move(payload), .held = true});
  count(blocks_.back());
}

void LogTail::evict_newest() {
  if (blocks_.empty()) return;
  CHECK(!blocks_.back().mended);
  evict(blocks_.back());
}

void LogTail::advance() {
  CHECK(!blocks_.empty());
  auto& block = blocks_.front();
  visible_ = block.end();
  log_time_ms_ += block.frame.header.elapsed_ms;
  uncount(block);
  blocks_.pop_front();
}

std::vector<TailBlock> LogTail::truncate(Lsn keep) {
  std::vector<TailBlock> removed;
  for (; !blocks_.empty() && blocks_.back().end().lsn > keep; blocks_.pop_back()) {
    auto& block = blocks_.back();
    uncount(block);
    if (!block.damaged && !block.mended) removed.push_back(std::move(block));
  }
  if (blocks_.empty()) hole_ = false;
  std::reverse(removed.begin(), removed.end());
  return removed;
}

// Leaves has_hole() as it is: the replica is about to end or needs a snapshot.
std::vector<TailBlock> LogTail::drop() {
  std::vector<TailBlock> removed;
  for (auto& block : blocks_) {
    uncount(block);
    if (!block.damaged && !block.mended) removed.push_back(std::move(block));
  }
  blocks_.clear();
  CHECK(held_bytes_ == 0);
  return removed;
}

bool LogTail::repair(const model::BlockHeader& h, std::string payload) {
  auto place = starting_at(h.first);
  if (h.last() <= visible_.lsn || place == blocks_.end()) return false;
  const Frame frame{place->frame.at, 0, h};
  if (place->damaged && place->end() == point_of(h)) {
    bytes_ -= place->frame.header.length;
    place = blocks_.erase(place);
  } else if (end_before(place) != before_of(h) || h.last() >= place->frame.header.first) {
    return false;
  }
  count(*blocks_.insert(
      place, TailBlock{.frame = frame, .file = nullptr, .payload = std::move(payload), .held = true, .mended = true}));
  hole_ = first_break() != blocks_.end();
  return true;
}

void LogTail::push_damaged(const Frame& frame) {
  blocks_.push_back({.frame = frame, .file = nullptr, .payload = {}, .damaged = true});
  hole_ = true;
  count(blocks_.back());
}

void LogTail::skip_to(const LogPoint& visible, uint64_t log_time_ms) {
  visible_ = visible;
  log_time_ms_ = log_time_ms;
}

bool LogTail::blocked() const {
  return !blocks_.empty() && (blocks_.front().damaged || before_of(blocks_.front().frame.header) != visible_);
}

std::optional<model::LogGap> LogTail::first_gap() const {
  const auto block = hole_ ? first_break() : blocks_.end();
  if (block == blocks_.end()) return std::nullopt;
  const auto after = end_before(block), before = before_of(block->frame.header);
  if (before == after) return model::LogGap{after, block->end()};
  if (before.lsn > after.lsn) return model::LogGap{after, before};
  return std::nullopt;
}

std::optional<LogPoint> LogTail::point_at(Lsn last) const {
  const auto block = std::lower_bound(blocks_.begin(), blocks_.end(), last,
                                      [](const TailBlock& b, Lsn lsn) { return b.end().lsn < lsn; });
  if (block == blocks_.end() || block->end().lsn != last) return std::nullopt;
  return block->end();
}

const TailBlock* LogTail::repaired_at(Lsn first) const {
  const auto block = starting_at(first);
  return block != blocks_.end() && block->mended && block->frame.header.first == first ? &*block : nullptr;
}

LogTail::Iterator LogTail::starting_at(Lsn first) const {
  return std::lower_bound(blocks_.begin(), blocks_.end(), first,
                          [](const TailBlock& b, Lsn lsn) { return b.frame.header.first < lsn; });
}

LogTail::Iterator LogTail::first_break() const {
  auto block = blocks_.begin();
  while (block != blocks_.end() && !block->damaged && before_of(block->frame.header) == end_before(block)) ++block;
  return block;
}

LogPoint LogTail::end_before(const Iterator& block) const {
  return block == blocks_.begin() ? visible_ : std::prev(block)->end();
}

void LogTail::count(const TailBlock& block) {
  bytes_ += block.frame.header.length;
  if (block.held) held_bytes_ += block.frame.header.length;
}

void LogTail::uncount(TailBlock& block) {
  evict(block);
  CHECK(bytes_ >= held_bytes_ + block.frame.header.length);
  bytes_ -= block.frame.header.length;
}

void LogTail::evict(TailBlock& block) {
  if (std::exchange(block.held, false)) held_bytes_ -= block.frame.header.length;
  std::string().swap(block.payload);  // clear() would keep the memory
}

}  // namespace cantle::store
