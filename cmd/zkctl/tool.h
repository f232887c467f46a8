// Tool: what zkctl's verbs stand on: a loop, the coordination service, the metadata servers; built when
// first needed. And how words of the command line become values.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/random.h"
#include "lib/common/base/result.h"
#include "lib/client/cluster/cluster.h"
#include "lib/control/cluster/listing.h"
#include "lib/client/metadata/md_client.h"
#include "lib/client/servers.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/daemon/app.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/signal.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/control/zkctl/command_line.h"

namespace cantle::zkctl {

// One table as the coordination service has it.
struct TableEntry {
  std::string distribution;
  model::Keyspace keyspace = model::Keyspace::range;
  std::string name;
  std::optional<model::TableConfig> config;  // none: there is no TableConfig, or it is damaged
  int32_t version = 0;
  std::string damage;
};
// One server, alive or known of.
struct NodeEntry {
  model::ServerId id;
  std::optional<coord::Active> active;
  std::optional<coord::NodeInfo> info;  // with the rack of the server's host
  std::optional<coord::NodeVersion> version;
  std::string host{};  // as placement sees it
  bool live() const { return active.has_value(); }
  coord::Role role() const { return active ? active->role : info ? info->role : coord::Role::partd; }
  bool live_partd() const { return live() && role() == coord::Role::partd; }
  bool dead() const { return info && info->dead; }
  bool takes_replicas() const { return info && !info->dead && !info->drain && !info->reserve; }
};

class Tool {
 public:
  explicit Tool(const daemon::GlobalFlags& flags) : flags_(flags) {}
  Tool(const Tool&) = delete;
  Tool& operator=(const Tool&) = delete;

  const daemon::GlobalFlags& flags() const { return flags_; }
  daemon::Format format() const { return flags_.format; }
  const coord::Layout& at() const { return cluster_.layout(); }
  io::Loop& loop() { return loop_; }
  base::Random& random() { return random_; }
  const rpc::Identity& identity() const { return cluster_.identity(); }

  // Connected; the cluster need not be there.
  // `must_exist` false makes an embedded coordination service where there is none.
  base::Result<coord::SyncSession*> coord(bool must_exist = true, base::Duration timeout = std::chrono::seconds(10));
  // Connected, and there is a cluster. not_found: there is none.
  base::Result<coord::Format> cluster();
  base::Result<client::MdClient*> md();
  base::Result<client::Servers*> servers();
  // Only after a call that connects has succeeded, such as coord(), cluster(), tables() or nodes().
  coord::SyncSession& session() { return cluster_.session(); }
  // Connects, and creates a Rebalancer, Groups or Timelines.
  template <class Service, class... Arguments>
  base::Result<std::unique_ptr<Service>> open(Arguments... arguments) {
    TRY(connect_servers());
    return std::make_unique<Service>(session(), cluster_.md(), arguments...);
  }

  base::Result<std::vector<TableEntry>> tables();
  base::Result<TableEntry> table(const std::string& name);  // no_such_table
  base::Result<std::map<model::ServerId, NodeEntry>> nodes();
  base::Result<NodeEntry> node(const std::string& id);  // not_found
  base::Result<client::MdClient::MapPtr> map(const std::string& table, base::Duration timeout);
  // Of every table that is not dropped.
  base::Result<std::vector<client::MdClient::MapPtr>> maps(base::Duration timeout);
  // The same without those that fail or take long, for weighing the load of servers. It gives each table one chance.
  base::Result<std::vector<client::MdClient::MapPtr>> readable_maps(base::Duration timeout);
  base::Result<model::MdChangeReply> change(client::ChangeSpec spec, base::Duration timeout);
  // What that server answers to a request.
  base::Result<std::string> ask(const model::ServerId& server, std::string_view method, const std::string& params,
                                base::Duration timeout);
  // What a partition server says of itself.
  base::Result<model::StatusReply> status_of(const model::ServerId& server, const std::string& table,
                                             base::Duration timeout);

  // Whether SIGINT or SIGTERM has arrived. From the first call on, they no longer end the process, so the caller must
  // stop waiting.
  bool interrupted();
  // Runs the event loop for this long, or until interrupted().
  void pause(base::Duration time);

 private:
  base::Status connect_servers();

  const daemon::GlobalFlags& flags_;
  io::Loop loop_;  // built first, dies last
  base::SystemRandom random_;
  client::Cluster cluster_{loop_, flags_, {.role = "zkctl", .invalid_name = base::Code::usage}};
  std::optional<io::Signal> interrupt_, terminate_;
  std::set<std::string> unreadable_;  // tables
  bool interrupted_ = false;
};

base::Result<std::vector<model::ServerId>> parse_servers(const std::string& list);
std::string_view name_of(model::PartitionState state);
using model::join;

}  // namespace cantle::zkctl
