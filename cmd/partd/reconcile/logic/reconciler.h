// Reconciler: compares a server's replicas of one table with the table's map, and decides which to create, keep, split,
// merge, retire or report as lost. Each replication mode supplies its policy as a subclass. "Local replicas" in
// lib/design/reshape.md lists every case, and why the modes differ.
//
// A pass calls replay(), then place() for each partition, and then review() for each replica. It is idempotent, so the
// owner runs another whenever the map changes or the store finishes an operation.
//
// Invariants
//   * An assignment that may have held data is never created empty. It is reported as lost instead (S6).
//   * A replica is not split or merged until the store has created it.
//   * Absence from the map is not enough to retire a replica (S52). The policy needs other evidence.
//
// Both classes borrow their arguments, and live no longer than one step of their owner.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/reconcile/logic/effects.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::proto::reconcile {

inline const model::Assignment* assignment_in(const std::vector<model::Assignment>& all,
                                              const model::AssignmentId& id) {
  const auto it = std::ranges::find(all, id, &model::Assignment::id);
  return it == all.end() ? nullptr : &*it;
}
inline const model::Assignment* assignment_in(const std::vector<model::Assignment>& all,
                                              const model::ServerId& server) {
  const auto it = std::ranges::find(all, server, &model::Assignment::server);
  return it == all.end() ? nullptr : &*it;
}
inline bool came_with_table(const model::Assignment& a) { return a.source.none() && a.since.value == 1; }

// Returns the error to log if `map` is older than one that this server has applied. The caller must then ignore the
// map: after the coordination service is rolled back, former owners must not serve again (S36).
std::optional<Say> regression(const std::string& table, const model::Metadata& map, model::TxnSeq applied);

// How one server's assignments continue through the splits and merges that a map still records.
class Lineage {
 public:
  Lineage(const model::Metadata& map, const model::ServerId& server) : map_(map), server_(server) {}

  const model::Assignment* own(const model::EndedPartition& e) const {
    return assignment_in(e.parent_assignments, server_);
  }
  // The split or merge that this replica took part in. Null if there is none, or a quorum table records no cut for it.
  const model::EndedPartition* end_of(const model::PartitionId& partition, const model::AssignmentId& id) const;
  model::TxnSeq last_end() const;  // the last transaction that ended a partition of this server; 0 if none
  // A split's parent, or both inputs of a merge with the lower one first. Empty if the map has forgotten any of them.
  std::vector<const model::EndedPartition*> parents(const model::PartitionId& partition) const;
  // What replica `id` of `e` becomes: the low and the high child, or the merge's target.
  std::vector<Child> successors(const model::EndedPartition& e, const model::AssignmentId& id) const;
  // Visits each assignment on this server that `a` descends from, and its ancestors if `visit` returns true.
  // Returns whether all lines of descent that it followed lead back to the creation of the table.
  bool visit_ancestors(const model::PartitionId& partition, const model::Assignment& a,
                       const std::function<bool(const model::AssignmentId&)>& visit) const;

 private:
  Child successor(const model::PartitionId& partition, const model::AssignmentId& source) const;

  const model::Metadata& map_;
  const model::ServerId& server_;
};

class Reconciler {
 public:
  using Id = model::AssignmentId;
  using Ended = model::EndedPartition;
  struct Inputs {
    const model::ServerId& server;
    const std::string& table;
    const model::Metadata& map;
    bool first_map = false;  // the table's first map since this process started
    bool wiped = false;      // the data directory is new, but the cluster knows the server's name
  };
  // A replica that the map assigns to this server.
  struct Wanted {
    Child id;
    const model::Interval& interval;
    const model::Assignment& assignment;
    const model::Partition* partition = nullptr;  // null for a child of an unfinished split
  };
  // A partition's replica that is not set aside. The store has at most one.
  struct Live {
    Id id;
    bool creating = false;
  };

  // Applies finished splits and merges, oldest first, so that a server that missed several catches up (S42, S45).
  void replay();
  void replay(const Ended& e);
  // Creates this server's replica if it is missing. Returns false after a call to exit(), which must end the pass.
  bool place(const model::Partition& p);
  bool place(const Wanted& wanted);
  // Keeps or retires an existing replica.
  void review(const model::PartitionId& partition, const Id& id);

 protected:
  static constexpr std::string_view kReplaced = "the replica was replaced";
  static constexpr std::string_view kTargetMoved = "the merged partition is no longer on this server";

  explicit Reconciler(const Inputs& in) : in_(in), lineage_(in.map, in.server) {}
  ~Reconciler() = default;
  void report_unknown(base::Level level, const model::PartitionId& partition, const Id& id);

  const Inputs in_;
  const Lineage lineage_;

 private:
  // The store's replicas. The answers must reflect earlier actions at once, without waiting for the disk.
  virtual std::optional<Live> live(const model::PartitionId& partition) const = 0;
  virtual bool stored(const Id& id) const = 0;  // live, set aside or being dropped

  // Actions.
  virtual void create(const Wanted& wanted) = 0;
  virtual void keep(const Id&, const model::Assignment&) {}
  // Stops serving an ended partition. Returns false if the store is already splitting or merging the replica.
  virtual bool stop(const Id&, const Ended&) { return true; }
  virtual void split(const Id& parent, const Ended& e, const Child& low, const Child& high) = 0;
  virtual void merge(const Id& low, const Id& high, const Ended& low_end, const Ended& high_end,
                     const Child& target) = 0;
  virtual void defer_merge(const Ended&, const Ended&) {}  // a later pass will merge these inputs
  virtual void say(Say line) = 0;
  virtual void exit(Exit reason) = 0;

  // Policy.
  virtual void retire(const Id& id, std::string_view why) = 0;               // the map has moved its keys elsewhere
  virtual bool must_wait(const model::PartitionId&) const { return false; }  // before a missing replica is created
  virtual bool lost(const Wanted& missing) = 0;                              // it may have held data
  virtual void merge_alone(const Id& id, const Ended& present, const Ended& missing, const Child& target) = 0;
  // Its partition is not in the map. `ended` is null unless the map records a split or merge of it.
  virtual void review_unlisted(const Id& id, const Ended* ended) = 0;

  std::optional<Live> participant(const Ended& e) const;
  void replay_merge(const model::PartitionId& into);
};

}  // namespace cantle::proto::reconcile
