// SnapshotPolicy: decides when the log is not enough for a target, and starts and completes snapshots in the position.
//
// After a snapshot, the log resumes where the index was when the snapshot began (S22). A snapshot is needed when
//   * the journal does not reach back to the position;
//   * the target needs every record (bootstrap, repair or a failed proof), and the source was itself bootstrapped
//     from a snapshot, whose records are not in its log;
//   * the log is damaged after the position. The lost records may be in the index, so the snapshot waits up to
//     kGapWaitMost for the index to apply the log past the damage;
//   * a replica joins or leaves. The target gives each sender a model::FillRole: one sends a snapshot; the others wait
//     for it, then compare their index with the target and send only the missing records.
#pragma once

#include "cmd/replpush/logic/stream_position.h"

namespace cantle::proto::mover {

class SnapshotPolicy {
 public:
  SnapshotPolicy(const Target& target, StreamPosition& position)
      : target_(target), position_(position), sync_index_(target.retiring) {}

  enum class Restart : uint8_t { nothing, transfer, transfer_and_end };
  Restart retarget(const Target& next);  // call before the target changes
  void on(const MarkLoaded& in);
  bool take_role(model::FillRole role);  // true: the role calls for a new snapshot
  void request() { requested_ = true; }
  bool note_damage(model::Lsn end, base::Instant now);  // true: new damage, which requests one snapshot
  void rewind();                                        // the target needs every record again

  base::Status start(const SnapshotOpened& in, base::Random& random, Effects& out);
  bool cancel_if_expired();  // true: the journal no longer has the log that follows the snapshot
  void complete(base::Instant now, Effects& out);

  bool needed() const;
  bool pending() const { return position_.in_snapshot() || needed(); }
  bool owes_unlogged() const;  // records that neither the log nor live sends can deliver
  bool owes_index() const;
  model::FillRole role() const { return role_; }

 private:
  bool journal_lacks(model::Lsn after) const;

  const Target& target_;
  StreamPosition& position_;
  model::FillRole role_ = model::FillRole::none;
  bool requested_ = false;
  bool has_unlogged_ = false;  // the target has the source's bootstrapped records, or gets them elsewhere
  bool sync_index_;            // source or target joins or leaves the partition
  bool index_sent_ = false;    // this stream has sent or compared the whole index
  uint64_t started_ = 0;       // the last snapshot that this process began
  model::Lsn damage_end_;      // of the last damage found since rewind()
  base::Instant damage_found_at_;
};

}  // namespace cantle::proto::mover
