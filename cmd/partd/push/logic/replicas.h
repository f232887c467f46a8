// Replica: one local replica. Replicas: all of them, with their replication progress and replpush's view of them.
//
// Invariants
//   * A partition has at most one live replica, which accepts appends. Its other replicas are set aside.
//   * A replica that is set aside has Role::old and never becomes live again.
//   * No table serves a removed replica.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "cmd/partd/push/logic/push_track.h"
#include "cmd/partd/push/logic/recovery.h"
#include "cmd/partd/push/logic/tables.h"

namespace cantle::proto::push {

// A replica's place in the installed map.
enum class Role : uint8_t {
  serving,  // an assignment of a current partition, in any state
  child,    // a child of an unfinished split, on a server that does not hold the parent
  old,      // the map shows that it was replaced, or that its partition has moved or ended
  unknown,  // not in the map: kept, but not served
};

class Replica {
 public:
  explicit Replica(Held held) : held_(std::move(held)), role_(held_.aside ? Role::old : Role::unknown) {
    track_.begin(held_.end);
  }

  const Held& held() const { return held_; }
  const AssignmentId& id() const { return held_.assignment; }
  const PartitionId& partition() const { return held_.partition; }
  CopyStatus status(const Table* table) const;

  Role role() const { return role_; }
  model::AssignmentState state() const { return state_; }
  bool answers_reads() const { return model::answers_reads(state_); }
  bool aside() const { return held_.aside; }
  void assign(Role role, model::AssignmentState state);
  bool mark_unknown();                   // true the first time
  void set_aside(model::Interval kept);  // for Replicas::set_aside()
  void mark_whole() { held_.whole = true; }

  bool ready() const { return std::holds_alternative<Ready>(stage_); }
  bool dropping() const { return std::holds_alternative<Dropping>(stage_); }
  bool creating() const { return dropping() ? !std::get<Dropping>(stage_).created : !ready(); }
  void begin_create();
  void created() { stage_ = dropping() ? Stage(Dropping{true}) : Ready{}; }
  void begin_drop();
  void drop_failed() { stage_ = creating() ? Stage(Creating{}) : Ready{}; }

  Recovery& recovery() { return recovery_; }
  const Recovery& recovery() const { return recovery_; }
  LogTrack& track() { return track_; }

  // Write plans are built on first use, and kept until a map changes the partition.
  const std::shared_ptr<const Plan>& plan(const model::Metadata& map, const ServerId& self, Scope scope);
  bool discard_stale_plans(Scope scope);
  // The batch that collects writes of this kind; 0 if there is none.
  BatchId& open_batch(Side side, bool stamped_here) { return open_[static_cast<size_t>(side)][stamped_here ? 1 : 0]; }

  // Change tracking for mover.view.
  void invalidate_view() { view_stale_ = true; }
  bool enter_view(uint8_t flags);                                   // true if its entry may have changed
  bool leave_view() { return std::exchange(view_flags_, 0) != 0; }  // true if it was listed

 private:
  struct Ready {};
  struct Creating {};
  struct Dropping {
    bool created;
  };
  using Stage = std::variant<Ready, Creating, Dropping>;

  Held held_;
  Stage stage_;
  Role role_;
  model::AssignmentState state_ = model::AssignmentState::proposed;
  bool reported_unknown_ = false, view_stale_ = false;
  uint8_t view_flags_ = 0;
  Recovery recovery_;
  LogTrack track_;
  std::shared_ptr<const Plan> plans_[4];  // by Side
  BatchId open_[4][2] = {};
};

class Replicas {
 public:
  Replicas(const Context& ctx, const Tables& tables, const std::vector<Held>& stored);

  Replica* find(const AssignmentId& id) const;
  Replica* live(const PartitionId& partition) const;
  Replica* any_of_partition(const PartitionId& partition) const;
  const auto& all() const { return by_id_; }

  Replica& insert(const Held& held);
  Replica& add(const Table& t, const Child& id, const model::Interval& interval, bool emptied = false);
  void add_split_child(const Table& t, Replica& parent, const Child& child, Side side, const model::Interval& interval);
  // A split is remembered while writes to the parent are in progress, because its children must track them.
  bool any_split() const { return !split_into_.empty(); }
  bool was_split(const AssignmentId& id) const { return split_into_.contains(id); }
  void forget_splits() { split_into_.clear(); }
  void set_aside(Replica& r, const model::Interval& kept);
  void remove(AssignmentId id);

  // Replication progress. Late events for a replica that was split go to its children.
  void update_targets(const Table& t, const model::Partition& p, Replica& r);
  void track_entry(const AssignmentId& id, const LogTrack::Entry& entry);
  void track_ack(const AssignmentId& id, model::Lsn end, const AssignmentId& by);
  void track_settled(Replica& r, const model::SettledMark& mark);
  void on(const PushedTo& in);
  void publish_marks();

  // `setting_aside`: the replicas whose SetAside the store has not completed.
  std::vector<model::HeldPartition> held(const std::set<AssignmentId>& setting_aside) const;
  void next_view(uint64_t since, const std::set<AssignmentId>& setting_aside, model::MoverView* view);

 private:
  void erase_live(const Replica& r);
  std::vector<Target> remote_targets(const Plan& plan) const;

  const Context& ctx_;
  const Tables& tables_;
  std::map<AssignmentId, std::unique_ptr<Replica>> by_id_;
  std::map<PartitionId, AssignmentId> live_;
  std::set<std::pair<PartitionId, AssignmentId>> by_partition_;
  std::map<AssignmentId, std::vector<AssignmentId>> split_into_;
  std::set<AssignmentId> unpublished_;  // replicas whose marks may have moved
  uint64_t view_serial_;
  std::vector<AssignmentId> view_gone_;  // listed in the last view, and removed since
};

}  // namespace cantle::proto::push
