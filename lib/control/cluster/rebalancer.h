// Rebalancer: connects lib/control/route to a running cluster, for routegen and zkctl. It reads the planner's inputs,
// commits its goals and follows the transition, which the metadata servers carry out.
//
// Every call runs the event loop until it has its answer, so none may be made from a callback.
// Ownership: the session and the client outlive it.
#pragma once

#include "lib/client/metadata/md_client.h"
#include "lib/common/coord/directory_cache.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/io/signal.h"
#include "lib/control/route/goals.h"

namespace cantle::client {

struct Countdown {
  size_t partitions = 0;  // not yet at their goal
  size_t copies = 0;      // still to be made
  size_t moving = 0;      // moves in progress
  std::string down;       // servers of these partitions that are down and not marked dead
};
Countdown countdown(const model::Metadata& map, const std::vector<route::Server>& servers);

class Rebalancer {
 public:
  Rebalancer(coord::SyncSession& coord, MdClient& md) : coord_(coord), md_(md) {}

  // The partition servers, by name. It reads nodes/info rather than the arrivals log, which can list a server twice.
  base::Result<std::vector<route::Server>> servers();
  base::Result<std::vector<std::string>> table_names();
  base::Result<MdClient::MapPtr> map(const std::string& table);  // no_such_table also for a dropped table
  base::Result<std::vector<MdClient::MapPtr>> maps();
  // The load of all tables now. Tables whose map cannot be read are left out. Without `sizes`, it counts replicas only.
  base::Result<route::ClusterLoad> load(const std::optional<route::Sizes>& sizes);

  // Edits nodes/info by compare-and-swap. A server that becomes dead is added to the arrivals log as a departure.
  base::Status edit_server(const model::ServerId& id, const std::function<void(coord::NodeInfo&)>& edit);
  // With a `base`, fails with conflict unless that transaction is still the current one.
  base::Result<model::TxnSeq> commit(const std::string& table, std::vector<model::Operation> operations,
                                     model::TxnId base = {});

  // Repeats `remaining` until it returns an empty text. Other texts are progress, shown on stderr if that is a
  // terminal or `progress` is set. Fails with cancelled at the deadline and on SIGINT or SIGTERM.
  base::Status wait_until(const std::function<base::Result<std::string>()>& remaining, base::Instant deadline,
                          bool progress);
  // For wait_until: what is left of the table's transition.
  base::Result<std::string> remaining(const std::string& table);

 private:
  coord::SyncSession& coord_;
  MdClient& md_;
  coord::DirectoryCache infos_{coord_.session(), md_.layout().infos()};
  coord::DirectoryCache active_{coord_.session(), md_.layout().active()};
  bool interrupted_ = false;
  std::optional<io::Signal> interrupt_, terminate_;
};

}  // namespace cantle::client
