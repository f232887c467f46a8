#include "cmd/partd/engine/log/replica_log.h"

#include <algorithm>

namespace cantle::store {

using model::BlockHeader;
using model::LogPoint;

// From its row, before anything of the journal was read.
void begin_log(Log& log) {
  log.end = log.durable = log.row.applied;
  if (!log.row.quorum) return;
  const auto& row = *log.row.quorum;
  log.quorum = std::make_unique<QuorumState>();
  auto& q = *log.quorum;
  q.epochs = EpochTable(row.epochs);
  q.epochs.cut(log.row.applied.lsn);  // the others are read again
  q.cuts = model::CutTable(row.cuts);
  q.cuts.truncate(log.row.applied.lsn);
  q.promised = q.sealed = row.promised;
  q.highest = row.highest;
  q.commit = log.row.applied.lsn;
  q.recovered = row.commit;
  q.visible = log.row.applied;
  q.log_time_ms = row.log_time_ms;
  q.fence = row.fence;
  q.begins = row.begins;
  q.empty = row.lacking;
  q.learned = false;
}

void note_block(Log& log, const BlockHeader& h, std::string_view payload) {
  auto& q = *log.quorum;
  log.end = point_of(h);
  q.epochs.note(h.epoch, h.first);
  q.highest = std::max(q.highest, h.epoch);
  q.commit = std::max(q.commit, h.commit);
  if (const auto mark = model::cut_mark(h, payload)) q.cuts.note(*mark, q.commit);
}

LogPoint durable_of(const Log& log) {
  if (!log.quorum) return log.durable;
  const auto cut = log.quorum->lowest_cut();
  return cut && cut->lsn < log.durable.lsn ? *cut : log.durable;
}

// Where recovery must begin to read for it, if before the index's position.
std::vector<JournalPosition> needs_of(const TenureRow& row) {
  std::vector<JournalPosition> needs;
  if (row.quorum && row.quorum->from_sequence != 0) needs.push_back(row.quorum->from());
  if (row.quorum && row.quorum->cut_sequence != 0) needs.push_back(row.quorum->cut());
  return needs;
}

}  // namespace cantle::store
