// Cluster: what splitter's verbs stand on: the loop, the coordination service, the metadata servers, the partds.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/client/cluster/cluster.h"
#include "lib/client/metadata/md_client.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/client/servers.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/daemon/app.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/signal.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/control/proto/reshape/drivers.h"

namespace cantle::splitter {

using MapPtr = client::MdClient::MapPtr;

class Cluster {
 public:
  explicit Cluster(const daemon::GlobalFlags& flags) : flags_(flags) {}

  // Connects and learns the cluster; before anything else.
  base::Status connect();
  io::Loop& loop() { return loop_; }
  const rpc::Identity& identity() const { return cluster_.identity(); }
  coord::SyncSession& coord() { return cluster_.session(); }
  client::MdClient& md() { return cluster_.md(); }
  const coord::Layout& layout() const { return cluster_.layout(); }
  client::Servers& servers() { return cluster_.servers(); }
  const daemon::GlobalFlags& flags() const { return flags_; }
  // From the first call on SIGINT and SIGTERM end the waiting, and not the process: until the end, as whoever sends one
  // may send it twice (timeout: to its child and then to the group) and what is to be said then is still to be said.
  const bool& interrupted();

  base::Result<MapPtr> map(const std::string& table);
  base::Result<std::vector<std::string>> tables();
  base::Result<std::string> distribution(const std::string& table);
  // Partition servers that are registered now.
  base::Result<std::set<model::ServerId>> live();
  // All partition servers, as placement sees them.
  base::Result<std::vector<route::Server>> partition_servers() {
    if (!rebalancer_) rebalancer_.emplace(coord(), md());
    return rebalancer_->servers();
  }
  // Empty if the server is not registered.
  base::Result<std::optional<coord::Active>> registration(const model::ServerId& server);
  base::Result<coord::NodeInfo> info(const model::ServerId& server);
  // One call to one partd; the encoded result.
  base::Result<std::string> call(const model::ServerId& server, const char* method, const std::string& params,
                                 base::Duration timeout);

 private:
  const daemon::GlobalFlags& flags_;
  io::Loop loop_;
  bool interrupted_ = false;
  std::optional<io::Signal> interrupt_, term_;
  client::Cluster cluster_{loop_, flags_, {.role = "splitter"}};
  std::optional<client::Rebalancer> rebalancer_;
};

std::string name_of(const model::Partition& partition);  // for messages
// The one partition that a word names: an id or at least four digits of one, a region number, or key:K.
base::Result<const model::Partition*> find_partition(const model::Metadata& map, const std::string& word);

// Where an attempt stands: its table's map tells as long as that names it, after that the region nodes of the family,
// for a day. not_found: nothing names it.
struct FoundAttempt {
  std::string table;
  // Of one that has neither ended nor been aborted.
  proto::OpKind kind = proto::OpKind::split;
  bool ended = false;  // it is finished
  bool aborted = false;
};
base::Result<FoundAttempt> find_attempt(Cluster& cluster, const model::AttemptId& attempt, const std::string& table);

}  // namespace cantle::splitter
