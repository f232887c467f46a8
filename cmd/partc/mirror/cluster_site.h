// ClusterSite: the connection to one of a mirror's clusters.
#pragma once

#include "cmd/partc/mirror/state.h"
#include "cmd/partc/tool.h"
#include "lib/client/marker.h"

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
  // Leaves out the tables that do not exist.
  base::Result<std::vector<client::MapPtr>> find(const std::set<std::string>& tables);
  // Returns the new fence.
  base::Result<uint64_t> fence(const std::vector<client::MapPtr>& tables, bool closed, base::Duration timeout);

 private:
  daemon::GlobalFlags flags_;
  partc::Tool tool_;
  client::Client* client_ = nullptr;
  model::ClusterUuid uuid_;
};

std::string describe(const Site& site);

}  // namespace cantle::mirror
