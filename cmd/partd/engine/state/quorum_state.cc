#include "cmd/partd/engine/state/quorum_state.h"

#include <utility>

#include "lib/common/base/check.h"
#include "lib/store/index/divide.h"

namespace cantle::store {

using model::BlockHeader;
using model::LogPoint;
using model::Lsn;

QuorumState::QuorumState(const TenureRow& row)
    : tail_(row.applied, row.quorum->log_time_ms),
      history_(row),
      promise_(row.quorum->promised, row.quorum->highest),
      end_(row.applied),
      durable_(row.applied),
      commit_(row.applied.lsn),
      stored_commit_(row.quorum->commit),
      begins_(row.quorum->begins),
      fence_(row.quorum->fence),
      needs_snapshot_(row.quorum->lacking) {}

QuorumState::QuorumState(const TenureRow& row, const QuorumState& low, const QuorumState& high) : QuorumState(row) {
  needs_snapshot_ = low.needs_snapshot_ || high.needs_snapshot_;
  last_append_ = std::max(low.last_append_, high.last_append_);
}

void QuorumState::append(const BlockHeader& h, std::string_view payload, base::Instant now) {
  CHECK(before_of(h) == end_ && h.epoch >= end_.epoch);
  extend(h, payload);
  unsynced_.append(end_, h.length);
  last_append_ = now;
}

void QuorumState::extend(const BlockHeader& h, std::string_view payload) {
  end_ = point_of(h);
  commit_ = std::max(commit_, h.commit);
  promise_.note_block(h.epoch);
  history_.append(h, model::cut_mark(h, payload), commit_);
}

void QuorumState::truncate(const LogPoint& keep) {
  CHECK(keep.lsn >= commit_);
  end_ = keep;
  history_.truncate(keep.lsn);
  unsynced_.truncate(keep);
}

bool QuorumState::commit_to(Lsn lsn) {
  lsn = std::min(lsn, end_.lsn);
  if (lsn <= commit_) return false;
  commit_ = lsn;
  dirty_ = true;
  return true;
}

void QuorumState::note_duplicate(const BlockHeader& h, UnsyncedWrites::Waiter waiter) {
  CHECK(h.last() <= end_.lsn);
  commit_ = std::max(commit_, h.commit);
  if (waiter) unsynced_.wait_for(point_of(h), std::move(waiter));
}

bool QuorumState::block_durable(const Frame& frame, std::string payload, const std::shared_ptr<File>& file) {
  dirty_ = true;
  durable_ = point_of(frame.header);
  locator_.add(frame);
  tail_.push(frame, std::move(payload), file);
  return unsynced_.append_durable(durable_);
}

bool QuorumState::repair_durable(const BlockHeader& h, std::string payload) {
  dirty_ = true;
  const auto marker = model::cut_mark(h, payload);
  if (!tail_.repair(h, std::move(payload))) return false;
  history_.insert(h, marker);
  commit_ = std::max(commit_, h.commit);
  return true;
}

void QuorumState::seal_durable(model::Epoch epoch) {
  dirty_ = true;
  promise_.seal_durable(epoch);
}

std::vector<TailBlock> QuorumState::truncate_durable(const Frame& frame) {
  dirty_ = true;
  const auto keep = before_of(frame.header);
  unsynced_.truncate_durable(keep);
  locator_.add(frame);
  if (durable_.lsn > keep.lsn) durable_ = keep;
  return tail_.truncate(keep.lsn);
}

void QuorumState::reshape_durable(const LogPoint& start) {
  dirty_ = true;
  if (durable_.lsn < start.lsn) durable_ = start;
}

LogPoint QuorumState::durable() const {
  return unsynced_.truncates(durable_.lsn) ? *unsynced_.lowest_truncation() : durable_;
}

void QuorumState::footprint(base::Footprint& f) const {
  f.add(this);
  f.add_tail(tail_.blocks());
  f.add_tail(history_.epochs().starts());
  unsynced_.footprint(f);
}

const TailBlock* QuorumState::next_visible() const {
  if (tail_.blocks().empty()) return nullptr;
  const auto& block = tail_.blocks().front();
  const Lsn last = block.frame.header.last();
  if (last > commit_ || unsynced_.truncates(last)) return nullptr;
  return needs_snapshot_ || !tail_.blocked() ? &block : nullptr;
}

void QuorumState::advance() {
  CHECK(next_visible() != nullptr);
  dirty_ = true;
  tail_.advance();
}

void QuorumState::install(const TenureRow& row) {
  CHECK(tail_.blocks().empty());
  const auto& stored = *row.quorum;
  unsynced_.drop_appends_after({});
  tail_ = LogTail(row.applied, stored.log_time_ms);
  history_ = LogHistory(stored.epochs, stored.cuts);
  promise_.snapshot_installed(stored.highest);
  locator_ = LogIndex();
  end_ = durable_ = row.applied;
  commit_ = row.applied.lsn;
  stored_commit_ = {};
  begins_ = stored.begins;
  fence_ = stored.fence;
  needs_snapshot_ = false;
  dirty_ = true;
}

QuorumRow QuorumState::to_row(const QuorumRow& stored, const std::optional<JournalPosition>& replayed) const {
  QuorumRow row;
  row.promised = promise_.durable();
  row.highest = promise_.highest();
  row.commit = std::max(stored_commit_, std::min(commit_, durable().lsn));
  row.epochs = history_.epochs().starts();
  row.cuts = history_.markers().marks();
  row.begins = begins_;
  row.lacking = needs_snapshot_;
  row.log_time_ms = tail_.log_time_ms();
  row.fence = fence_;
  row.series_whole = stored.series_whole;
  row.series_from_ms = stored.series_from_ms;
  for (const auto& origin : stored.origins)
    if (origin.until_ms > row.log_time_ms) row.origins.push_back(origin);
  if (!tail_.blocks().empty()) row.set_from(tail_.blocks().front().frame.at);
  row.set_cut(trash_.first_needed());
  if (!replayed) return row;
  // The next recovery must read the frames that this one has not reached.
  if (stored.from_sequence != 0) row.set_from(earliest_needed(row.from(), std::max(*replayed, stored.from())));
  row.set_cut(earliest_needed(row.cut(), stored.cut()));
  return row;
}

bool QuorumState::end_trash_write(const std::string& path, bool retry) {
  const bool removed = trash_.end_write(path, retry);
  dirty_ = dirty_ || removed;
  return removed;
}

void QuorumState::replay_block(const BlockHeader& h, std::string_view payload) {
  CHECK(unsynced_.empty() && h.last() > end_.lsn);
  if (before_of(h) != end_) tail_.note_missing_blocks();
  extend(h, payload);
}

void QuorumState::replay_truncate(const LogPoint& keep) {
  CHECK(unsynced_.empty());
  history_.truncate(keep.lsn);
  unsynced_.truncate(keep);
  end_ = durable();
}

void QuorumState::replay_damaged(const Frame& frame) {
  replay_block(frame.header, "");  // a marker's operation ID is lost, but a log with a hole cannot lead
  dirty_ = true;
  durable_ = end_;
  locator_.add(frame);
  tail_.push_damaged(frame);
}

void QuorumState::skip_to(const LogPoint& point, const DivideLog* reshape) {
  end_ = durable_ = point;
  needs_snapshot_ = true;
  tail_.skip_to(point, reshape == nullptr ? tail_.log_time_ms() : reshape->log_time_ms);
  if (reshape == nullptr) return;
  commit_ = point.lsn;
  history_ = LogHistory(reshape->epochs, history_.markers().marks());
}

void QuorumState::finish_replay(const QuorumRow& stored) {
  CHECK(unsynced_.empty() && !promise_.syncing());
  commit_ = std::min(std::max(commit_, std::exchange(stored_commit_, {})), end_.lsn);
  // The next recovery may be able to start later than this one did.
  dirty_ = dirty_ || stored.from_sequence != 0 || stored.cut_sequence != 0;
}

}  // namespace cantle::store
