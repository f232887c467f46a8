#include "cmd/splitter/cluster.h"

#include <csignal>
#include <cstdio>
#include <utility>

#include "lib/control/cluster/listing.h"
#include "lib/control/model/partition_name.h"
#include "lib/common/rpc/peer.h"

namespace cantle::splitter {

using base::Code;

namespace {
constexpr base::Duration kMapTimeout = std::chrono::seconds(15);
}

base::Status Cluster::connect() { return cluster_.connect(); }

const bool& Cluster::interrupted() {
  if (!interrupt_) {
    interrupt_.emplace(loop_, SIGINT, [this] { interrupted_ = true; });
    term_.emplace(loop_, SIGTERM, [this] { interrupted_ = true; });
  }
  return interrupted_;
}

base::Result<MapPtr> Cluster::map(const std::string& table) {
  TRY(model::validate_table_name(table));
  const auto answer = std::make_shared<std::optional<base::Result<MapPtr>>>();
  md().get(table, {}, kMapTimeout, [answer](base::Result<MapPtr> map) { *answer = std::move(map); });
  const bool was_interrupted = interrupted_;
  TRY(client::turn_until(loop_, kMapTimeout + std::chrono::seconds(1),
                         [&] { return answer->has_value() || interrupted_ != was_interrupted; }));
  TRY_ASSIGN(auto map, answer->value_or(base::fail(Code::cancelled, "interrupted")));
  if (map->dropped) return base::fail(Code::no_such_table, "table " + table + " was dropped");
  return map;
}

base::Result<std::vector<std::string>> Cluster::tables() { return client::list_tables(coord(), layout()); }

base::Result<std::string> Cluster::distribution(const std::string& table) {
  TRY_ASSIGN(const auto names, coord().children_or_none(layout().distributions()));
  return coord::find_distribution(names, table);
}

base::Result<std::set<model::ServerId>> Cluster::live() { return client::live_partds(coord(), layout()); }

base::Result<std::optional<coord::Active>> Cluster::registration(const model::ServerId& server) {
  const auto node = coord().get(layout().active(server));
  if (!node && node.error().code == Code::not_found) return std::nullopt;
  if (!node) return base::fail(node.error());
  TRY_ASSIGN(auto active, coord::parse_active(node->value));
  return active;
}

base::Result<coord::NodeInfo> Cluster::info(const model::ServerId& server) {
  TRY_ASSIGN(const auto node, coord().get(layout().info(server)));
  return coord::parse_info(node.value);
}

base::Result<std::string> Cluster::call(const model::ServerId& server, const char* method, const std::string& params,
                                        base::Duration timeout) {
  const auto* entry = servers().find(server);
  if (entry == nullptr) return base::fail(Code::unavailable, server.name + " has never registered");
  TRY_ASSIGN(const auto address, entry->address());
  rpc::Peer peer(loop_, address, rpc::PeerOptions{.identity = identity()});
  return rpc::call_sync(loop_, peer, method, params, timeout);
}

// --- Names ---------------------------------------------------------------------------------------------

std::string name_of(const model::Partition& p) {
  return "partition " + to_string(p.id).substr(0, 8) + " (region " + to_string(p.region) + ")";
}

base::Result<const model::Partition*> find_partition(const model::Metadata& map, const std::string& word) {
  TRY_ASSIGN(const auto named, model::resolve_partition_name(map, word, model::PartitionShorthand::number));
  if (!named.hint.empty()) std::fprintf(stderr, "splitter: hint: %s\n", named.hint.c_str());
  return named.partition;
}

namespace {

// A finished split or merge is soon swept from METADATA; the region of its parent says how it ended.
base::Result<std::optional<FoundAttempt>> past_attempt(Cluster& cluster, const model::AttemptId& attempt,
                                                       const std::string& table) {
  TRY_ASSIGN(const auto d, cluster.distribution(table));
  TRY_ASSIGN(const auto regions, client::read_children(cluster.coord(), cluster.layout().regions(d)));
  for (const auto& [name, text] : regions) {
    const auto region = coord::parse_region(text);
    if (!region || region->attempt != attempt) continue;
    if (region->state == coord::RegionState::split) return FoundAttempt{.table = table, .ended = true};
    if (region->state == coord::RegionState::merged)
      return FoundAttempt{.table = table, .kind = proto::OpKind::merge, .ended = true};
    if (region->state == coord::RegionState::aborted) return FoundAttempt{.table = table, .aborted = true};
  }
  return std::nullopt;
}

}  // namespace

base::Result<FoundAttempt> find_attempt(Cluster& cluster, const model::AttemptId& attempt, const std::string& table) {
  std::vector<std::string> tables{table};
  if (table.empty()) {
    TRY_ASSIGN(tables, cluster.tables());
  }
  for (const auto& name : tables) {
    auto map = cluster.map(name);
    if (!map && table.empty() && map.error().code == Code::no_such_table) continue;
    if (!map) return base::fail(std::move(map).error());
    const auto going = proto::operations_of(**map);
    if (const auto it = going.find(attempt); it != going.end() && it->second != proto::OpKind::replace)
      return FoundAttempt{.table = name, .kind = it->second};
    for (const auto& e : (*map)->ended)
      if (e.attempt == attempt)
        return FoundAttempt{
            .table = name, .kind = e.was_merged() ? proto::OpKind::merge : proto::OpKind::split, .ended = true};
  }
  for (const auto& name : tables) {
    TRY_ASSIGN(const auto past, past_attempt(cluster, attempt, name));
    if (past) return *past;
  }
  return base::fail(Code::not_found,
                    "split or merge " + to_string(attempt) +
                        " not found in any table; finished and aborted operations are kept for one day");
}

}  // namespace cantle::splitter
