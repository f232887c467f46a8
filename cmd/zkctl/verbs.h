// The verbs of zkctl, each a function of the tool and its flags; the exit status or the error.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"
#include "lib/control/route/place.h"

namespace cantle::zkctl {

// The partition servers that can take a new replica now.
base::Result<std::vector<route::Candidate>> candidates(Tool& tool, base::Duration timeout);
// Whether a partition that was split or merged stays in the map for this server.
inline bool ended_waits_for(const model::Metadata& map, const model::ServerId& id) {
  return std::ranges::any_of(map.ended, [&](const model::EndedPartition& e) {
    return std::ranges::count(e.parent_assignments, id, &model::Assignment::server) != 0;
  });
}
// Records that the server is permanently lost.
base::Status mark_dead(Tool& tool, const model::ServerId& id);
// Fails as unsafe if replacing this server, which is down, could lose writes that a majority acknowledged.
base::Status check_survivors(Tool& tool, const model::ServerId& id, const std::string& only_table,
                             const std::string& flag);

struct NoFlags {};
struct InitFlags {
  bool if_missing = false;
};
struct TreeFlags {
  std::string table;
  bool raw = false, all = false;
};
struct PathFlags {
  std::string path;
};
struct SetFlags {
  std::string path, value;
  int32_t version = coord::kAnyVersion;
  bool create = false, force = false;
};
struct WaitFlags {
  std::vector<std::string> conditions;
  std::string timeout = "60s";
  bool progress = false;
  std::optional<std::string> can_stop{};  // a host
};
struct StatusFlags {
  bool problems_only = false;
  std::string timeout = "3s";
  bool html = false;
};
struct FsckFlags {
  std::string table, timeout = "5s";
  bool offline = false;
};
struct ExplainFlags {
  std::vector<std::string> what;
  std::string timeout = "5s";
};
struct TableCreateFlags {
  std::string name, keyspace = "range", replication = "quorum", servers, metadata_servers, points, timeout = "30s";
  uint32_t replicas = 3;
  std::vector<std::string> options;
  bool dry_run = false, no_wait = false;
  std::string hash;
  uint32_t buckets = 0;  // 0: not given
  std::string group{};
  bool has_keyspace = false, has_replicas = false;  // given, and so not to be taken from the group
  bool has_replication = false, if_not_exists = false;
  std::optional<std::vector<std::string>> boundaries{};  // routing keys, in place of `points` or `buckets`
  bool grows = false;  // it gets add_growth_options(); a table that is undropped keeps its own
  bool redis = false;
  std::map<std::string, std::string> stored_options{};  // of another table, so not in the syntax of --option
  bool escaped = false;  // the keys in `points` are percent-encoded
};
struct TableFlags {
  std::string name, timeout = "15s";
};
struct TableSetFlags {
  std::string name, option, value, timeout;  // the default timeout depends on the option
  bool fallback = false, no_wait = false, progress = false;
};
struct TableDropFlags {
  std::string name, timeout = "60s";
  bool accept_loss = false, force = false;
  std::string uuid{};
};
struct NodeFlags {
  std::string id, timeout = "15s";
};
struct NodeDeadFlags {
  std::string id, timeout = "60s";
  bool force = false, mark_only = false, dry_run = false, detach = false, accept_loss = false;
};
struct NodeReplaceFlags {
  std::string from, to, table, timeout = "10m";
  bool dry_run = false, detach = false, progress = false, force = false, cancel = false, accept_loss = false;
};
struct QuorumFlags {
  std::string table, partition, stay, timeout = "5s";
  std::vector<std::string> reports;
};
struct RecoverApplyFlags {
  std::string file, timeout = "30s";
  bool accept_loss = false;
};
struct MdFlags {
  std::string table, server, timeout = "15s";
};

base::Result<int> init(Tool& tool, const InitFlags& flags);
base::Result<int> tree(Tool& tool, const TreeFlags& flags);
base::Result<int> ls(Tool& tool, const PathFlags& flags);
base::Result<int> cat(Tool& tool, const PathFlags& flags);
// The METADATA file of a table.
base::Result<int> cat_metadata(Tool& tool, const std::string& table);
base::Result<int> set(Tool& tool, const SetFlags& flags);
base::Result<int> wait(Tool& tool, const WaitFlags& flags);
base::Result<int> status(Tool& tool, const StatusFlags& flags);
base::Result<int> fsck(Tool& tool, const FsckFlags& flags);
base::Result<int> explain(Tool& tool, const ExplainFlags& flags);
base::Result<int> arrivals(Tool& tool, const NoFlags& flags);

// As table_create, but prints nothing, and commits `more` in the same transaction.
base::Status create_quietly(Tool& tool, const TableCreateFlags& flags, const std::vector<model::Operation>& more);
base::Result<int> table_create(Tool& tool, const TableCreateFlags& flags);
base::Result<int> table_list(Tool& tool, const NoFlags& flags);
base::Result<int> table_show(Tool& tool, const TableFlags& flags);
base::Result<int> table_set(Tool& tool, const TableSetFlags& flags);
base::Result<int> table_drop(Tool& tool, const TableDropFlags& flags);

base::Result<int> node_list(Tool& tool, const NoFlags& flags);
base::Result<int> node_show(Tool& tool, const NodeFlags& flags);
base::Result<int> node_dead(Tool& tool, const NodeDeadFlags& flags);
base::Result<int> node_replace(Tool& tool, const NodeReplaceFlags& flags);

base::Result<int> quorum_show(Tool& tool, const QuorumFlags& flags);
base::Result<int> recover_plan(Tool& tool, const QuorumFlags& flags);
base::Result<int> recover_apply(Tool& tool, const RecoverApplyFlags& flags);

base::Result<int> md_list(Tool& tool, const NoFlags& flags);
base::Result<int> md_join(Tool& tool, const MdFlags& flags);
base::Result<int> md_leave(Tool& tool, const MdFlags& flags);

}  // namespace cantle::zkctl
