// Steps: performs a command of partc mirror, as cmd/partc-backup/mirror/logic/plan.h lays it out.
#pragma once

#include "cmd/partc-backup/commands.h"
#include "cmd/partc-backup/mirror/report.h"
#include "cmd/partc-backup/mirror/standby.h"

namespace cantle::mirror {

// For a primary that may be lost.
constexpr base::Duration kIsolateTimeout = std::chrono::seconds(5);

class Steps {
 public:
  struct Times {
    base::Duration interval{}, timeout{};
  };

  // The directory is locked and loaded.
  Steps(partc::Tool& tool, const MirrorFlags& flags, const Times& times, MirrorDirectory& directory, partc::Job& job)
      : tool_(tool), flags_(flags), times_(times), directory_(directory), job_(job) {}

  base::Status run(proto::mirror::Command command);
  // Sends the job's state to the clusters that are connected. Returns `result`, or else a failure to report.
  base::Status finish_job(const base::Status& result);
  const Report& report() const { return report_; }
  // A failover left out a table, or promoted one at an older instant.
  bool partial() const { return partial_; }

 private:
  base::Result<std::vector<proto::mirror::Step>> plan(proto::mirror::Command command) const;
  base::Status perform(proto::mirror::Step step);
  base::Result<ClusterSite*> site(size_t index);
  base::Status check(proto::mirror::Step first);
  base::Status start_following();
  base::Status wait();
  base::Status require_complete();
  base::Status hand_over();
  // The next four are in drain.cc.
  base::Status drain();
  base::Status drain_primary();
  base::Result<std::vector<client::MapPtr>> fenceable_tables();
  base::Status fence_primary();
  base::Status promote();
  base::Status write_reverse(bool complete);
  base::Status open();
  base::Status open_unpromoted(ClusterSite& primary);
  base::Result<std::vector<client::MapPtr>> tables_to_fence(ClusterSite& old, base::Duration timeout);
  base::Status fence_old_primary(base::Duration timeout);
  base::Status isolate();
  base::Status rejoin();
  base::Status save_lost_deletes(ClusterSite& old, const model::Metadata& map);

  partc::Tool& tool_;
  const MirrorFlags& flags_;
  Times times_;
  MirrorDirectory& directory_;
  partc::Job& job_;
  std::array<std::unique_ptr<ClusterSite>, 2> sites_;
  std::optional<Standby> standby_;
  std::optional<backup::Follower> follower_;
  std::set<std::string> approved_;    // for a resync
  std::set<model::TableUuid> named_;  // unpromoted tables that have had their warning
  Report report_;
  std::optional<base::Instant> give_up_at_;  // ends the catch-up of a failover that accepts a loss
  bool fencing_ = false;                     // this command has begun to fence the primary
  bool fenced_ = false, drained_ = false;    // what a failover achieved before the promotion
  bool partial_ = false;
};

}  // namespace cantle::mirror
