// Overview: what zkctl status has learned about the cluster.
#pragma once

#include <set>

#include "cmd/zkctl/reach.h"
#include "cmd/zkctl/stale.h"
#include "cmd/zkctl/world.h"
#include "lib/common/model/messages/process_messages.h"
#include "lib/common/rpc/access/guard.h"
#include "lib/control/hosts/ensemble.h"
#include "lib/control/hosts/server_hosts.h"
#include "lib/control/model/job.h"

namespace cantle::zkctl {

struct TableSummary {
  TableEntry entry;
  MapPtr map;
  std::string error;
  std::vector<Reach> reach;                  // of each partition, in map order
  size_t short_of_replica = 0;               // partitions with fewer working replicas than they should have
  size_t short_of_majority = 0;              // partitions that cannot be read or written at level majority
  size_t unavailable = 0;                    // of these, those that work at no level
  size_t without_leader = 0;                 // of these, those that lack only a leader
  bool unhealthy = false;                    // a server reports a problem with one of its replicas
  std::vector<std::string> why;              // what the first partition without a majority lacks
  std::vector<std::string> why_no_leader;    // the same for the first that lacks only a leader
  std::set<model::ServerId> majority_needs;  // down, with a replica of a partition that has no majority
  std::set<model::ServerId> not_replaced;    // down, with a replica that no move is replacing
  std::set<model::ServerId> cut_off;         // with a replica
  bool fenced = false;                       // a partition refuses the writes of clients
  bool standby = false;                      // fenced, and a mirror job writes to it
  // From the leader records of the quorum partitions that are being moved.
  std::map<model::PartitionId, std::vector<model::ServerId>> voters{};
};

// A problem that a server reports about itself or its data.
struct DataCondition {
  model::ServerId server;
  model::StatusProblem problem;
};

// JSON lists these; text and HTML group them by cause and host (hosts/host_groups.h).
struct Problem {
  std::string kind;                                                      // a stable name, listed in zkctl(8)
  std::string server, table;                                             // empty if it does not concern one
  std::string text, fix;                                                 // one line each
  std::string host{};                                                    // empty if it does not concern one
  bool text_has_fix() const { return text.ends_with("; fix: " + fix); }  // true for conditions
};

// How many hosts may fail, whichever they are.
struct Tolerance {
  size_t tolerated = 0, designed = 0;
  std::string limit{};  // what tolerates the fewest, and why
  // Why the cluster would not survive the loss of each rack, or "". No entries with fewer than two racks or hosts.
  std::map<std::string, std::string> racks{};
};

struct BlockedLink {
  std::string from_host, to_process, text;
};

struct Overview {
  base::WallMs now = 0;
  coord::Format format;
  Nodes nodes;
  Partds partds;
  std::map<model::ServerId, base::Result<model::MdStatusReply>> mdservers;
  std::map<model::ServerId, base::Result<rpc::AccessStatus>> access;
  bool routegen_stopped = false;
  std::vector<TableSummary> tables;
  std::vector<OpEntry> operations;
  StaleNodes stale;
  std::vector<model::Job> jobs;
  std::vector<DataCondition> conditions;
  std::vector<Problem> problems;
  std::map<model::ServerId, base::Result<model::ProcessesReply>> processes{};
  hosts::Ensemble ensemble{};
  hosts::ServerHosts server_hosts{};
  Tolerance tolerance{};
  std::vector<BlockedLink> blocked_links{};
  std::map<model::ServerId, Problem> absent{};  // servers that are down or dead, as the cause of tables' problems
};

// Asks all servers at once, and waits up to `timeout` for them.
base::Result<Overview> collect_overview(Tool& tool, base::Duration timeout);

// The states listed in zkctl(8).
const char* table_state(const TableSummary& t);
const char* server_state(const Overview& o, const NodeEntry& node);

// A gateway that has reported to a partition server; see lib/gateway/status_reporter.h.
struct GatewayEntry {
  std::string host, program, address;
  auto operator<=>(const GatewayEntry&) const = default;  // NOLINT(modernize-use-nullptr): false positive
};

inline std::set<GatewayEntry> list_gateways(const Overview& o) {
  std::set<GatewayEntry> gateways;
  for (const auto& [id, reply] : o.processes) {
    if (!reply) continue;
    for (const auto& report : reply->gateways) {
      const size_t space = report.name.find(' ');
      gateways.insert(
          {report.host, report.name.substr(0, space), space == std::string::npos ? "" : report.name.substr(space + 1)});
    }
  }
  return gateways;
}

}  // namespace cantle::zkctl
