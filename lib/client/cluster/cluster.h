// Cluster: how a tool or gateway gets from its flags to a cluster, through the coordination service.
//
//   client::Cluster cluster(loop, flags, {.role = "splitter"});
//   TRY(cluster.connect());
//   TRY_ASSIGN(const auto names, client::list_tables(cluster.session(), cluster.layout()));  // see listing.h
//
// Connecting has steps, because some commands need only the first ones: zkctl init runs before there is a cluster. A
// step takes the earlier ones that it needs, and does nothing if it has succeeded before.
//
// The steps run the event loop until they have their answer, so do not call them from a callback.
// Ownership: the loop and the flags outlive it.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "lib/client/metadata/md_client.h"
#include "lib/client/servers.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/rpc/identity.h"

namespace cantle::daemon {
struct GlobalFlags;
}

namespace cantle::client {

constexpr base::Duration kClusterConnectTimeout = std::chrono::seconds(10);  // for each step

class Cluster {
 public:
  struct Options {
    std::string role{};                  // what the program calls itself towards servers
    bool read_only = false;              // changes no znodes, so it ignores --coord-auth-file and --audit-log
    std::optional<std::string> token{};  // default: the contents of --token-file
    base::Code invalid_name = base::Code::not_found;  // the error for an invalid --cluster; released programs differ
  };
  Cluster(io::Loop& loop, const daemon::GlobalFlags& flags, Options options)
      : loop_(loop), flags_(flags), options_(std::move(options)) {}
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Connects to the coordination service. Without `must_exist`, it creates an embedded one if there is none.
  // usage: --coord is invalid.
  base::Status open(bool must_exist = true, base::Duration timeout = kClusterConnectTimeout);
  // not_found: there is no such cluster.
  base::Result<coord::Format> format();
  // Completes identity().
  base::Status identify();
  // Creates servers() and md(). The list of servers may still be on its way.
  base::Status start();
  // Also waits for that list.
  base::Status connect();

  // Available after the step that provides them.
  coord::SyncSession& session() { return *session_; }
  const coord::Layout& layout() const { return layout_; }
  const rpc::Identity& identity() const { return identity_; }
  CoordServers& servers() { return *servers_; }
  MdClient& md() { return *md_; }
  // How long the first list of servers took, as a measure of the distance to the cluster.
  std::optional<base::Duration> listing_time() const { return listing_time_; }

  // For a caller that owns its clients. Use it instead of start().
  std::unique_ptr<coord::SyncSession> release_session() { return std::move(session_); }

 private:
  base::Status load_token();

  io::Loop& loop_;
  const daemon::GlobalFlags& flags_;
  Options options_;
  coord::Layout layout_{""};
  rpc::Identity identity_;
  std::optional<coord::Format> format_;
  std::optional<base::Duration> listing_time_;
  std::unique_ptr<coord::SyncSession> session_;
  std::unique_ptr<CoordServers> servers_;
  std::unique_ptr<MdClient> md_;
};

// Reads the list of servers again, and waits for it. unavailable: no answer within kClusterConnectTimeout.
base::Status await_servers(io::Loop& loop, Servers& servers);

}  // namespace cantle::client
