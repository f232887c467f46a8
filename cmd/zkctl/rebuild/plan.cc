#include "cmd/zkctl/rebuild/plan.h"

#include <algorithm>

#include "cmd/zkctl/rebuild/voters.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/model/timeline.h"

namespace cantle::rebuild {
namespace {

struct MapCandidate {
  wire::MetadataFile file;
  std::string holders;
};

// What all servers together know about one table.
struct Evidence {
  model::TxnSeq seen;
  std::map<model::TxnSeq, model::TxnId> committed;
  std::map<model::TxnId, MapCandidate> maps;
  std::vector<model::ServerId> metadata_servers;
  std::map<model::AssignmentId, HeldReplica> replicas;
  size_t known_to = 0;  // metadata servers
};
using EvidenceByTable = std::map<model::TableUuid, Evidence>;

base::Status add_server(const Inventory& server, Plan& plan) {
  if (server.cluster != plan.format.cluster)
    return base::fail(base::Code::identity, "server " + server.server.name + " belongs to cluster " +
                                                to_string(server.cluster) + ", not " + to_string(plan.format.cluster) +
                                                "; pass the servers of one cluster only");
  if (plan.servers.contains(server.server))
    return base::fail(base::Code::usage,
                      "server " + server.server.name + " is given twice; pass only its current data directory");
  auto& planned = plan.servers[server.server];
  planned.info.role = server.role;
  planned.info.number = server.number;
  planned.instance = server.instance;
  plan.format.format = std::max(plan.format.format, server.format);
  plan.last_server_number = std::max(plan.last_server_number, server.number.value + kServerNumberMargin);
  for (const auto& replica : server.replicas)
    if (timeline_rank(replica.epoch) == 0) plan.epoch = std::max(plan.epoch, replica.epoch);
  return base::ok();
}

base::Status add_evidence(const Inventory& server, EvidenceByTable& tables) {
  for (const auto& replica : server.replicas) tables[replica.table].replicas[replica.assignment] = replica;
  for (const auto& known : server.tables) {
    auto& table = tables[known.uuid];
    table.seen = std::max(table.seen, known.seen);
    if (server.role == coord::Role::mdserver) table.known_to++;
    if (!known.seen_txnid.none()) table.committed[known.seen] = known.seen_txnid;
    if (!known.maps.empty()) table.metadata_servers.push_back(server.server);
    for (const auto& bytes : known.maps) {
      TRY_ASSIGN(const auto file, wire::decode_whole_map(bytes));
      auto& candidate = table.maps[file.map->txnid];
      candidate = {file, candidate.holders + " " + server.server.name};
      // A change is only ever proposed on top of a committed map.
      const model::TxnSeq previous{file.map->txnseq.value - 1};
      table.committed[previous] = file.map->prev_txnid;
      table.seen = std::max(table.seen, previous);
    }
  }
  return base::ok();
}

// A proposal may have been committed without any server having noted it yet. Adopting the only proposal is safe either
// way, as it amounts to a late commit. Rival proposals, and a drop that would discard replicas, need the operator.
base::Result<wire::MetadataFile> choose_map(const Evidence& table, const PlanOptions& options) {
  const auto& name = table.maps.begin()->second.file.map->name;
  std::map<model::TxnSeq, std::vector<wire::MetadataFile>> possible;
  std::string listing;
  for (const auto& [txnid, candidate] : table.maps) {
    const auto& map = *candidate.file.map;
    const auto winner = table.committed.find(map.txnseq);
    if (map.txnseq < table.seen || (winner != table.committed.end() && winner->second != txnid)) continue;
    if (options.chosen.contains(txnid)) return candidate.file;
    possible[map.txnseq].push_back(candidate.file);
    listing += "; " + to_string(txnid) + " (txnseq " + to_string(map.txnseq) + ", " +
               (map.dropped ? "dropped" : std::to_string(map.partitions.size()) + " partitions") + ", on" +
               candidate.holders + ")";
  }
  if (possible.empty())
    return base::fail(base::Code::not_found, "table " + name + ": none of the given metadata servers has map " +
                                                 to_string(table.seen) +
                                                 ", which was committed; pass the other metadata servers");
  const auto& [txnseq, newest] = *possible.rbegin();
  if (newest.size() > 1 || (newest.front().map->dropped && txnseq > table.seen && !table.replicas.empty()))
    return base::fail(
        daemon::unsafe("table " + name + ": cannot tell which map is current" + listing, "--choose TXNID"));
  return newest.front();
}

// A metadata server that was down during a drop still has the table, possibly beside a new one of the same name.
base::Status find_dropped(const EvidenceByTable& evidence, size_t metadata_servers, const PlanOptions& options,
                          Plan& plan) {
  std::map<std::string, std::vector<TablePlan*>> by_name;
  for (auto& table : plan.tables)
    if (!table.dropped) by_name[table.file.map->name].push_back(&table);
  const auto chosen = [&](const TablePlan* table) { return options.chosen.contains(table->file.map->txnid); };
  for (const auto& [name, tables] : by_name) {
    const bool decided = std::any_of(tables.begin(), tables.end(), chosen);
    std::vector<std::string> kept;
    for (auto* table : tables) {
      const auto& map = *table->file.map;
      const auto& known = evidence.at(map.table);
      table->dropped =
          decided ? !chosen(table) : known.replicas.empty() && (tables.size() > 1 || known.known_to < metadata_servers);
      if (table->dropped)
        plan.warnings.push_back("table " + name + " with UUID " + to_string(map.table) +
                                " is treated as dropped; to keep it, pass --choose " + to_string(map.txnid));
      else
        kept.push_back(to_string(map.txnid) + " (" + std::to_string(known.replicas.size()) + " replicas found)");
    }
    if (kept.size() > 1)
      return base::fail(
          daemon::unsafe("two tables are named " + name + ": " + kept[0] + " and " + kept[1], "--choose TXNID"));
  }
  return base::ok();
}

base::Status require_servers(const model::Metadata& map, const model::Partition& partition, const Plan& plan) {
  auto replicas = partition.assignments;
  if (partition.split)
    for (const auto* child : {&partition.split->low, &partition.split->high})
      replicas.insert(replicas.end(), child->assignments.begin(), child->assignments.end());
  for (const auto& replica : replicas)
    if (!plan.servers.contains(replica.server))
      return base::fail(daemon::unsafe("table " + map.name + " has replicas on server " + replica.server.name +
                                           "; add its data directory or inventory unless it is permanently lost",
                                       "--lost " + replica.server.name));
  return base::ok();
}

model::Epoch choose_epoch(const Evidence& evidence, const model::Metadata& map, const PlanOptions& options,
                          const Plan& plan, bool may_lose) {
  auto highest = first_epoch(timeline_of(map));
  for (const auto& [assignment, replica] : evidence.replicas) highest = std::max(highest, replica.epoch);
  const auto next = timeline_rank(highest) == 0 ? plan.epoch : model::Epoch{highest.value + kTimelineEpochMargin};
  if (!may_lose || plan.format.format < model::kTimelineFormat) return next;
  return first_epoch(model::next_timeline({next.value}, options.now, options.random));
}

base::Status plan_partitions(const Evidence& evidence, const PlanOptions& options, TablePlan& table, Plan& plan) {
  const auto& map = *table.file.map;
  const LogEnd log_end = [&](const model::Assignment& replica) -> std::optional<model::LogToken> {
    if (options.lost.contains(replica.server)) return std::nullopt;
    const auto held = evidence.replicas.find(replica.id);
    if (held == evidence.replicas.end()) return model::LogToken{};
    return held->second.intact ? std::optional(held->second.end) : std::nullopt;
  };
  bool may_lose = options.new_timeline || options.chosen.contains(map.txnid);
  for (const auto& partition : map.partitions) {
    TRY(require_servers(map, partition, plan));
    if (map.replication != model::Replication::quorum) continue;
    const auto choice = choose_voters(partition, log_end);
    table.voters[partition.region] = choice.voters;
    may_lose = may_lose || choice.majority_lost;
    if (choice.majority_lost)
      plan.warnings.push_back("table " + map.name + " region " + to_string(partition.region) +
                              " has no majority of intact replicas; it may need zkctl recover");
  }
  table.epoch = choose_epoch(evidence, map, options, plan, may_lose);
  return base::ok();
}

base::Status add_lost_servers(const PlanOptions& options, Plan& plan) {
  for (const auto& id : options.lost) {
    if (plan.servers.contains(id))
      return base::fail(base::Code::usage, "--lost names server " + id.name + ", but its data was given too");
    plan.servers[id].info.number = {++plan.last_server_number};
    plan.servers[id].instance = "lost";
  }
  return base::ok();
}

base::Status choose_maps(const EvidenceByTable& evidence, const PlanOptions& options, Plan& plan) {
  auto unused = options.chosen;
  for (const auto& [uuid, table] : evidence) {
    if (table.maps.empty()) {
      if (!table.replicas.empty())
        plan.warnings.push_back("no metadata server has the table with UUID " + to_string(uuid) +
                                ", so its replicas stay offline; unless it was dropped, a metadata server is missing");
      continue;
    }
    TRY_ASSIGN(const auto file, choose_map(table, options));
    unused.erase(file.map->txnid);
    plan.tables.push_back({file, file.map->dropped, table.metadata_servers, {}});
    plan.format.format = std::max(plan.format.format, server_format(*file.map));
  }
  if (!unused.empty())
    return base::fail(base::Code::usage, "--choose: map " + to_string(*unused.begin()) + " is unknown or outdated");
  std::stable_sort(plan.tables.begin(), plan.tables.end(),
                   [](const auto& a, const auto& b) { return a.file.map->name < b.file.map->name; });
  return base::ok();
}

}  // namespace

base::Result<Plan> make_plan(const std::vector<Inventory>& inventories, const PlanOptions& options) {
  const auto metadata_servers = std::count_if(inventories.begin(), inventories.end(),
                                              [](const auto& i) { return i.role == coord::Role::mdserver; });
  if (metadata_servers == 0)
    return base::fail(base::Code::usage, "no metadata server was given; pass every mdserver and partd of the cluster");
  Plan plan;
  plan.format.cluster = inventories.front().cluster;
  EvidenceByTable evidence;
  for (const auto& inventory : inventories) {
    TRY(add_server(inventory, plan));
    TRY(add_evidence(inventory, evidence));
  }
  plan.epoch.value += kEpochMargin;
  TRY(add_lost_servers(options, plan));
  TRY(choose_maps(evidence, options, plan));
  if (options.new_timeline && plan.format.format < model::kTimelineFormat)
    return base::fail(base::Code::invalid, "--new-timeline needs cluster format " +
                                               std::to_string(model::kTimelineFormat) +
                                               ", but these servers have format " + std::to_string(plan.format.format) +
                                               "; rebuild without it");
  TRY(find_dropped(evidence, static_cast<size_t>(metadata_servers), options, plan));
  for (auto& table : plan.tables)
    if (!table.dropped) TRY(plan_partitions(evidence.at(table.file.map->table), options, table, plan));
  return plan;
}

}  // namespace cantle::rebuild
