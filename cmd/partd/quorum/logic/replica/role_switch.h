// RoleSwitch: runs a replica's election, and starts and stops its Leader as the election decides.
//
// The effects of all other parts go through pass(), which turns those that concern the election into its inputs. Any
// call that takes `out` can therefore destroy the Leader.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_leader.h"
#include "cmd/partd/quorum/logic/replica/disk_watch.h"
#include "cmd/partd/quorum/logic/replica/log_repair.h"

namespace cantle::proto::quorum {

// Effects in a reused buffer, for the steps that run for every write or block.
struct ScratchEffects : Effects {
  ScratchEffects() { swap(spare()); }
  ~ScratchEffects() {
    constexpr size_t kSpareEffectsMax = 1024;
    clear();
    if (capacity() <= kSpareEffectsMax) swap(spare());
  }
  static Effects& spare() {
    thread_local Effects buffer;
    return buffer;
  }
};

class RoleSwitch {
 public:
  using Out = ReplicaEffects;
  RoleSwitch(const ReplicaSelf& self, Log& log, Follower& follower, Election& election, Beacons& beacons,
             const MemberPlanner& planner, LogRepair& repair);

  void elect(base::Instant now, const election::Input& input, Out& out);
  void pass(base::Instant now, Effects& effects, Out& out);
  // Calls act(leader, effects) if this replica leads, and does so in `epoch` if one is given.
  template <class Act>
  void at_leader(base::Instant now, Out& out, Act act, std::optional<model::Epoch> epoch = std::nullopt) {
    if (!leader_ || (epoch && leader_->epoch() != *epoch)) return;
    ScratchEffects effects;
    act(*leader_, effects);
    if (!effects.empty()) pass(now, effects, out);
  }
  // Whether to obey a message from a leader of that epoch. This replica first steps down if it must.
  bool obeys(base::Instant now, const model::Envelope& envelope, model::Epoch epoch, Out& out);
  void members_changed(base::Instant now, Out& out);
  void built(base::Instant now, BatchId batch, model::Epoch epoch, const base::Result<Leader::Placed>& placed,
             Out& out);
  void synced(base::Instant now, const model::LogPoint& point, Out& out);
  // These two tell the election what has changed.
  void report_log(base::Instant now, Out& out);
  void report_if_intact(base::Instant now, Out& out);
  void tick(base::Instant now, Out& out);
  void tick_by(base::Instant at) { elect_at_ = std::min(elect_at_, at); }

  Leader* leader() { return leader_.get(); }  // null unless this replica leads
  const Leader* leader() const { return leader_.get(); }
  bool serving() const { return leader_ && leader_->serving() && !planner_.before_timeline(leader_->epoch()); }
  base::Instant leads_since() const { return led_from_; }  // across renewals
  base::Instant election_due() const;
  void footprint(base::Footprint& f) const { f.add_members(leader_, election_ticked_at_); }

 private:
  void lead(base::Instant now, const election::Lead& e, Out& out);
  void stop_leading(base::Instant now, const std::string& why, Out& out);
  void configure_leader(base::Instant now, Effects& effects);
  void renew_if_before_timeline(Effects& effects) const;

  // What every block needs comes first, to share cache lines.
  std::unique_ptr<Leader> leader_;
  Log& log_;
  Follower& follower_;
  Election& election_;
  const MemberPlanner& planner_;
  DiskWatch disk_;
  election::LogState told_;
  base::Instant elect_at_{}, led_from_{}, election_ticked_at_{};

  Beacons& beacons_;
  LogRepair& repair_;
  std::vector<std::unique_ptr<Leader>> former_;  // stopped, with a Build that is not answered yet
  model::Hop self_;
  model::Incarnation incarnation_;
  Pipeline pipeline_;  // until the members are known
  KeptRoom* kept_room_;
  const PeerDelays* delays_;
};

}  // namespace cantle::proto::quorum
