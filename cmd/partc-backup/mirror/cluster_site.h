// ClusterSite: the connection to one of a mirror's clusters.
#pragma once

#include "cmd/partc-backup/mirror/state.h"
#include "lib/client/marker.h"
#include "lib/common/io/signal.h"
#include "lib/control/cluster/timelines.h"
#include "lib/control/partc/tool.h"

namespace cantle::mirror {

class ClusterSite {
 public:
  // Uses the loop and the other flags of `main`. identity: the cluster is not `site.uuid`, unless that is none.
  static base::Result<std::unique_ptr<ClusterSite>> connect(partc::Tool& main, const Site& site);
  ClusterSite(partc::Tool& main, const Site& site);

  partc::Tool& tool() { return tool_; }
  client::Client& client() { return *client_; }
  const model::ClusterUuid& uuid() const { return uuid_; }
  // Null if there is no such table.
  base::Result<client::MapPtr> find(const std::string& table);
  // Only the quorum tables that exist and are not being restored.
  base::Result<std::vector<client::MapPtr>> find(const std::set<std::string>& tables, base::Duration timeout);
  base::Result<model::Mark> mark(const std::vector<client::MapPtr>& tables, base::Duration timeout);
  // Returns the new fence.
  base::Result<uint64_t> close(const std::vector<client::MapPtr>& tables, base::Duration timeout);
  base::Status open(const std::vector<client::MapPtr>& tables, base::Duration timeout);
  client::Timelines timelines(base::Duration timeout) { return {tool_.coordination(), tool_.metadata(), timeout}; }
  // Checks the roles that a change of primary needs.
  base::Status require_roles(const std::set<std::string>& tables, base::Duration timeout);

 private:
  base::Status use_tls(const Site& site);

  daemon::GlobalFlags flags_;
  partc::Tool tool_;
  client::Client* client_ = nullptr;
  model::ClusterUuid uuid_;
  std::optional<io::Signal> reload_;
};

}  // namespace cantle::mirror
