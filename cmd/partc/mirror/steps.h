// Steps: performs a command of partc mirror, as cmd/partc/mirror/logic/plan.h lays it out.
#pragma once

#include "cmd/partc/mirror/commands.h"
#include "cmd/partc/mirror/standby.h"

namespace cantle::mirror {

class Steps {
 public:
  struct Times {
    base::Duration interval{}, timeout{};
  };
  using Report = std::vector<std::pair<std::string, daemon::Cell>>;

  // The directory is locked and loaded.
  Steps(partc::Tool& tool, const MirrorFlags& flags, const Times& times, MirrorDirectory& directory, partc::Job& job)
      : tool_(tool), flags_(flags), times_(times), directory_(directory), job_(job) {}

  base::Status run(proto::mirror::Command command);
  // Sends the job's state to the clusters that are connected.
  void report_job();
  const Report& report() const { return report_; }
  // A failover left out a table.
  bool partial() const { return partial_; }

 private:
  base::Status perform(proto::mirror::Step step);
  base::Result<ClusterSite*> site(size_t index);
  base::Status start_following();
  base::Status wait();
  base::Status hand_over();
  base::Status promote(State& next);
  base::Status set_fence(size_t index, bool closed, base::Duration timeout);
  base::Status isolate();
  base::Status rejoin();

  partc::Tool& tool_;
  const MirrorFlags& flags_;
  Times times_;
  MirrorDirectory& directory_;
  partc::Job& job_;
  std::array<std::unique_ptr<ClusterSite>, 2> sites_;
  std::optional<Standby> standby_;
  std::optional<backup::Follower> follower_;
  Report report_;
  bool partial_ = false;
};

}  // namespace cantle::mirror
