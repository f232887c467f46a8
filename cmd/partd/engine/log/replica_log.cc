#include "cmd/partd/engine/log/replica_log.h"

#include <tuple>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::store {

using model::BlockHeader;
using model::LogPoint;

Log::Log(TenureRow row) : row_(std::move(row)), end_(row_.applied), durable_(row_.applied) {
  if (row_.quorum) quorum_ = std::make_unique<QuorumState>(row_);
}

Log::Log(TenureRow row, const Log& parent) : Log(std::move(row), parent, parent) { durable_ = parent.durable_; }

Log::Log(TenureRow row, const Log& low, const Log& high)
    : indexed_(false), ingested_(low.ingested_ || high.ingested_), row_(std::move(row)), end_(row_.applied) {
  CHECK(!low.open() && !high.open());
  if (!row_.quorum) return;
  CHECK(low.quorum_ && high.quorum_);
  quorum_ = std::make_unique<QuorumState>(row_, *low.quorum_, *high.quorum_);
  // Until the index has the split or merge, recovery needs the parents' frames.
  row_.quorum->set_from(earliest_needed(low.row_.quorum->from(), high.row_.quorum->from()));
  row_.quorum->set_cut(earliest_needed(low.row_.quorum->cut(), high.row_.quorum->cut()));
}

void Log::append(const BlockHeader& h) {
  CHECK(!quorum_ && open() && before_of(h) == end_);
  end_ = point_of(h);
}

void Log::block_durable(const BlockHeader& h) {
  CHECK(!quorum_ && h.last() <= end_.lsn);
  durable_ = point_of(h);
}

void Log::reshape_durable(const LogPoint& start) {
  if (start.lsn > end().lsn) return;  // this log did not begin with that split or merge
  if (quorum_) return quorum_->reshape_durable(start);
  if (durable_.lsn < start.lsn) durable_ = start;
}

void Log::point_applied(const LogPoint& point, uint64_t begins) {
  if ((!quorum_ || quorum_->begins() == begins) && point.lsn > row_.applied.lsn) row_.applied = point;
}

void Log::row_applied(const QuorumRow& stored) {
  if (quorum_ && quorum_->begins() == stored.begins) row_.quorum = stored;
}

void Log::update_metadata(const std::function<void(TenureRow&)>& change) {
  const auto fixed = [this] {
    return std::tuple(row_.partition, row_.state, row_.log_start, row_.applied, row_.parts, row_.quorum);
  };
  const auto before = fixed();
  change(row_);
  CHECK(fixed() == before);
}

void Log::begin_install() {
  CHECK(quorum_ && stage_ == Stage::open);
  stage_ = Stage::installing;
}

void Log::install(const TenureRow& stored) {
  CHECK(installing() && stored.partition == row_.partition && stored.quorum);
  row_ = stored;
  quorum_->install(row_);
}

void Log::end_install() {
  if (installing()) stage_ = Stage::open;
}

void Log::replay_block(const BlockHeader& h) {
  CHECK(!quorum_ && h.last() > end_.lsn);
  end_ = point_of(h);
}

void Log::replay_restart() {
  CHECK(!quorum_);
  end_ = {};
}

void Log::replay_reshape(const LogPoint& start) {
  if (quorum_) return quorum_->replay_reshape(start);
  durable_ = start;
}

void Log::skip_to(const LogPoint& point, const DivideLog* reshape) {
  if (quorum_) return quorum_->skip_to(point, reshape);
  end_ = durable_ = point;
}

void Log::start_at(const LogPoint& start, const DivideLog* reshape) {
  row_.log_start = start;
  skip_to(start, reshape);
}

bool Log::mark_damaged(uint64_t sequence) { return sequence >= row_.healed && std::exchange(row_.whole, false); }

std::vector<JournalPosition> needs_of(const TenureRow& row) {
  std::vector<JournalPosition> needs;
  if (row.quorum && row.quorum->from_sequence != 0) needs.push_back(row.quorum->from());
  if (row.quorum && row.quorum->cut_sequence != 0) needs.push_back(row.quorum->cut());
  return needs;
}

}  // namespace cantle::store
