#include "cmd/replpush/logic/snapshot_policy.h"

#include "lib/common/base/check.h"

namespace cantle::proto::mover {

SnapshotPolicy::Restart SnapshotPolicy::retarget(const Target& next) {
  auto restart = Restart::nothing;
  // The source received a snapshot while its log was being sent. A bootstrapping target needs those records too.
  if (next.hollow && !target_.hollow && !model::answers_reads(target_.state)) {
    position_.set_snapshot(0, {});
    requested_ = true;
    restart = Restart::transfer;
  }
  // Records that came in a snapshot are in no log here, and their sender may be lost before the others have them.
  const bool bootstrapped = target_.source_filling && !next.source_filling && !next.unloading;
  if (next.hollow && next.state == model::AssignmentState::available &&
      (bootstrapped || (next.retiring && !target_.retiring))) {
    sync_index_ = true;
    index_sent_ = false;
    restart = Restart::transfer_and_end;
  }
  sync_index_ = sync_index_ || next.state == model::AssignmentState::initializing;
  return restart;
}

// If a new stream's target already serves reads, complete replicas have bootstrapped it.
void SnapshotPolicy::on(const MarkLoaded& in) {
  has_unlogged_ = in.found.empty() && model::answers_reads(target_.state);
}

bool SnapshotPolicy::take_role(model::FillRole role) {
  role_ = role == model::FillRole::wait && index_sent_ ? model::FillRole::compare : role;
  if (role_ == model::FillRole::none) sync_index_ = false;
  if (role_ == model::FillRole::wait || position_.in_snapshot()) return false;
  sync_index_ = owes_index();  // otherwise the log has everything
  if (sync_index_) request();
  return sync_index_;
}

bool SnapshotPolicy::note_damage(model::Lsn end, base::Instant now) {
  if (end <= damage_end_) return false;
  damage_end_ = end;
  damage_found_at_ = now;
  request();
  return true;
}

void SnapshotPolicy::rewind() {
  position_.set_snapshot(0, {});
  has_unlogged_ = requested_ = false;
  damage_end_ = {};
}

base::Status SnapshotPolicy::start(const SnapshotOpened& in, base::Random& random, Effects& out) {
  CHECK(!position_.in_snapshot());
  if (!in.from) return base::fail(in.from.error());
  if (in.from->lsn < damage_end_ && in.now - damage_found_at_ < kGapWaitMost)
    return base::fail(base::Code::io_error, "the index is not past the damaged LSN " + to_string(damage_end_));
  do started_ = random.u64();
  while (started_ == 0);
  requested_ = false;
  position_.set_snapshot(started_, *in.from);
  position_.record(in.now, out);
  const char* reason = damage_end_ > position_.lsn() ? "the log is damaged after LSN "
                       : owes_index()                ? "a replica is joining or leaving at LSN "
                       : target_.hollow ? "the log lacks bootstrapped records or does not reach back to LSN "
                                        : "the journal does not reach back to LSN ";
  out.emplace_back(stream_note(
      false, "snapshot", target_,
      reason + to_string(position_.lsn()) + ": sending a snapshot, then the log from LSN " + to_string(in.from->lsn)));
  return base::ok();
}

bool SnapshotPolicy::cancel_if_expired() {
  if (!position_.in_snapshot() || !journal_lacks(position_.mark().snapshot_from.lsn)) return false;
  position_.set_snapshot(0, {});
  return true;
}

void SnapshotPolicy::complete(base::Instant now, Effects& out) {
  CHECK(position_.in_snapshot());
  has_unlogged_ = true;
  index_sent_ = position_.mark().snapshot == started_ || !target_.hollow;
  position_.move_to(position_.mark().snapshot_from);
  position_.set_snapshot(0, {});
  position_.record(now, out);
  out.emplace_back(stream_note(false, "snapshot_complete", target_,
                               "resuming log replication from LSN " + to_string(position_.lsn())));
}

bool SnapshotPolicy::needed() const { return owes_unlogged() || journal_lacks(position_.lsn()); }

bool SnapshotPolicy::owes_unlogged() const {
  return requested_ || (target_.hollow && position_.lsn().value == 0 && !has_unlogged_);
}

// A recorded position may predate the snapshot that this replica received, so it does not cover those records.
bool SnapshotPolicy::owes_index() const {
  return sync_index_ && !index_sent_ &&
         (target_.hollow || (position_.lsn().value == 0 && position_.seen_end().value != 0));
}

bool SnapshotPolicy::journal_lacks(model::Lsn after) const {
  const auto* l = position_.log();
  return l != nullptr && after.value + 1 < l->oldest.value;
}

}  // namespace cantle::proto::mover
