#include "cmd/partd/requests/status_report.h"

#include <algorithm>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/monitoring/link_check.h"
#include "cmd/partd/monitoring/process_list.h"
#include "lib/common/base/version.h"
#include "lib/common/model/server_list.h"
#include "lib/common/rpc/access/guard.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

void StatusReport::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.status, std::bind_front(&StatusReport::serve_status, this));
  rpc::serve(server, kRpc.servers, std::bind_front(&StatusReport::serve_servers, this));
  serve_process_list(loop_, server, peers_.servers());
  serve_link_check(loop_, server);
}

void StatusReport::serve_servers(const model::ServersRequest& request,
                                 const rpc::Reply<model::ServersReply>& responder) {
  std::set<model::ServerId> ids;
  for (const auto& entry : peers_.servers().all())
    if (entry.active.role == coord::Role::partd && (entry.live || !request.members)) ids.insert(entry.id);
  const auto add_holders = [&](const auto& tables) {
    for (const auto& table : tables)
      if (const auto map = tables_.installed(table); map && !map->dropped)
        for (const auto& partition : map->partitions)
          for (const auto& assignment : partition.assignments) ids.insert(assignment.server);
  };
  if (request.members) {
    add_holders(machine_.tables());
    add_holders(quorum_.tables().tables());
  }
  model::ServersReply reply{config_.cluster, storage_.identity().cluster, session_.connected(), {}};
  for (const auto& id : ids) {
    const auto* entry = peers_.servers().find(id);
    const auto active = entry != nullptr ? entry->active : coord::Active{};
    reply.servers.push_back({id, active.tcp, active.unix_socket, active.incarnation, peers_.live(id), active.verdict});
  }
  responder.ok(reply);
}

void StatusReport::serve_status(const model::StatusRequest& request, const rpc::Responder& responder) {
  // zkctl table create polls this; look for the new map now rather than at the next poll.
  if (maps_.gone(request.table)) maps_.hint(request.table, {});
  auto reply = status(request.table);
  if (request.sizes)
    for (auto& table : reply.tables)
      for (auto& p : table.partitions) {
        const auto size = storage_.engine().readers().size(p.id);
        p.bytes = size.bytes;
        if (size.exact) p.records = size.records;
      }
  responder.ok(wire::encode(reply));
}

model::StatusReply StatusReport::status(const std::string& table) {
  const auto machine = machine_.status();
  const auto store = storage_.engine().status();
  const auto rpc = server_.counters();
  model::StatusReply r;
  r.server = peers_.self();
  r.software = CANTLE_VERSION;
  r.cluster = config_.cluster;
  r.cluster_uuid = storage_.identity().cluster;
  r.incarnation = storage_.identity().incarnation;
  r.number = storage_.identity().number;
  r.ready = run_.ready();
  r.read_only = machine.read_only;
  r.coord = session_.connected() ? "connected" : "disconnected";
  r.uptime_ms = static_cast<uint64_t>(base::to_ms(loop_.now() - run_.began()));
  r.clock_offset_ms = machine.clock_offset_ms;
  std::map<std::string, model::StatusTable> tables;
  for (const auto& name : machine_.tables()) {
    const auto map = machine_.installed(name), settled = machine_.settled(name);
    tables[name] = {name, map->table, map->txnseq, settled ? settled->txnseq : model::TxnSeq{}, {}};
  }
  for (const auto& name : quorum_.tables().tables()) {
    const auto map = quorum_.tables().installed(name);
    tables[name] = {name, map->table, map->txnseq, map->txnseq, {}};
  }
  for (const auto& c : tables_.copies(table)) {
    auto& t = tables[c.table];
    const auto end = c.copy.aside ? std::nullopt : storage_.engine().replicas().durable(c.copy.partition);
    const auto applied = c.copy.aside ? std::nullopt : storage_.engine().replicas().applied(c.copy.partition);
    t.partitions.push_back({c.copy.partition, c.copy.region, c.copy.assignment, c.copy.interval, c.role, c.state,
                            end.value_or(model::LogPoint{}), applied ? applied->lsn : model::Lsn{},
                            c.copy.aside ? std::nullopt : quorum_.status_of(c.copy.partition)});
  }
  for (auto& [name, t] : tables)
    if (table.empty() || name == table) r.tables.push_back(std::move(t));
  for (const auto& server : tables_.partners()) {
    r.peers.push_back({server, peers_.live(server), peers_.links().up(server), machine_.peer_incarnation(server),
                       machine_.clock_offset(server)});
  }
  r.counts = {{"batches_waiting", machine.batches},
              {"coord_watches", session_.watch_count()},
              {"connections", server_.connections()},
              {"requests", rpc.requests},
              {"notifications", rpc.notifications},
              {"roles_checksum", config_.own.guard ? config_.own.guard->checksum_number() : 0},
              {"malformed", rpc.malformed},
              {"unknown_methods", rpc.unknown_methods},
              {"journal_bytes", store.journal_bytes},
              {"journal_segments", store.segments},
              {"journal_blocks", store.appended_blocks},
              {"journal_syncs", store.syncs},
              {"journal_syncs_awaited", storage_.executor().awaited_syncs()},
              {"overlay_bytes", store.overlay_bytes},
              {"overlay_records", store.overlay_records},
              {"record_cache_bytes", store.cache_bytes},
              {"record_cache_records", store.cache_records},
              {"record_cache_hits", store.cache_hits},
              {"record_cache_misses", store.cache_misses},
              {"cold_reads", store.cold_reads},
              {"scanned_rows", store.scanned_rows},
              {"backlog_bytes", store.backlog_bytes},
              {"index_bytes", store.index.file_bytes},
              {"index_free_bytes", store.index.free_bytes},
              {"index_runs", store.runs},
              {"index_run_bytes", store.run_bytes},
              {"index_merge_bytes", store.merge_bytes},
              {"applied_records", store.applied_records},
              {"lost_places", store.lost_places},
              {"journal_end_left_bytes", storage_.engine().report().left_bytes},
              {"mended_blocks", store.mended_blocks},
              {"tail_bytes", store.tail_bytes},
              {"cut_blocks", store.cut_blocks},
              {"kept_bytes", quorum_.kept_bytes()},
              {"elections", quorum_.elections().joined()},
              {"elections_won", quorum_.elections().won()},
              {"freeing_extents", store.freeing_extents},
              {"trash_copies", store.trash_tenures},
              {"reader_lag", store.reader_lag},
              {"journal_written_bytes", store.appended_bytes},
              {"disk_bytes", store.disk.total},
              {"disk_free_bytes", store.disk.free}};
  r.verdict.disk_full = store.read_only;
  add_lag(r);
  add_problems(r, store, table);
  for (const auto& source : sources_) source(r);
  return r;
}

void StatusReport::add_lag(model::StatusReply& r) const {
  for (auto& t : r.tables)
    for (auto& p : t.partitions) {
      p.lag = machine_.lag(p.assignment);
      if (!p.quorum || p.role != "leader") continue;
      auto slowest = p.end.lsn;
      for (const auto& follower : p.quorum->replicas) slowest = std::min(slowest, follower.acked);
      p.lag = p.end.lsn.value - slowest.value;
    }
}

void StatusReport::add_problems(model::StatusReply& r, const store::EngineStatus& store,
                                const std::string& table) const {
  if (store.index_map_full)
    r.problems.push_back(
        {"index-full", {}, {}, "the index has reached its size limit", "restart partd with a larger --index-map-mib"});
  else if (store.read_only)
    r.problems.push_back(
        {"disk-full", {}, {}, store.read_only_reason, "free disk space, or run zkctl node drain " + r.server.name});
  const auto rebuild =
      "stop " + r.server.name + ", run rm " + config_.own.data_dir + "/generation and start it to rebuild its replicas";
  const std::string unlisted = "the partition map does not list this replica, so it is kept but not served";
  for (const auto& c : quorum_.tables().copies(table))
    if (c.orphan && std::ranges::count(r.tables, c.table, &model::StatusTable::name) != 0)
      r.problems.push_back(
          {"orphan", c.table, c.held.partition,
           c.held.aside ? "this old replica is kept until the replicas that follow it have data" : unlisted,
           c.held.aside ? "start the table's other servers and run zkctl recover; if no replica is intact, run "
                          "zkctl table drop " +
                              c.table + " --accept-loss and restore a backup"
                        : rebuild});
  for (const auto& t : r.tables)
    for (const auto& p : t.partitions) {
      if (p.state == "kept") {
        const auto tenure = storage_.engine().replicas().find(store::TenureId{p.id, p.assignment});
        const auto map = machine_.installed(t.name);
        if (p.role == "unknown" && tenure && map && !map->dropped && map->table == tenure->table)
          r.problems.push_back({"orphan", t.name, p.id, unlisted, rebuild});
        if (tenure && !tenure->whole && map && !map->dropped && model::being_filled(*map, tenure->interval))
          r.problems.push_back(
              {"bad-source", t.name, p.id,
               "this retired replica is damaged and cannot confirm that a new replica is complete",
               "start the table's other servers; if one has lost its data, stop writes and run partc backup " + t.name +
                   " DIR --level one && partc restore DIR --as NEW"});
        continue;
      }
      if (p.state == "faulted")
        r.problems.push_back(
            {"faulted", t.name, p.id, "the replica's committed log conflicts with the leader's", rebuild});
      else if (p.quorum && (!p.quorum->whole || (p.state == "rebuilding" && p.role != "learner")))
        r.problems.push_back({"rebuilding", t.name, p.id,
                              "the replica is incomplete and is being copied from the leader",
                              "wait; if there is no leader, run zkctl quorum show " + t.name + " " + to_string(p.id)});
      else if (machine_.heal(p.id) != 0)
        r.problems.push_back(
            {"rebuilding", t.name, p.id, "the replica is incomplete and is being copied from the others",
             "wait; start every partd and replpush of the table; if a server is lost, run zkctl recover"});
    }
}

std::string StatusReport::status_line() const {
  const auto s = machine_.status();
  std::string line = run_.ready() ? "serving" : s.caught_up ? "starting" : "catching up";
  const auto copies = machine_.copies().size() + quorum_.tables().held();
  line += ", " + std::to_string(maps_.count()) + " tables, " + std::to_string(copies) + " replicas";
  if (const auto leading = quorum_.leading(); leading > 0) line += ", leading " + std::to_string(leading);
  if (!s.read_only.empty()) line += ", read-only: " + s.read_only;
  if (!session_.connected()) line += ", coordination service unreachable";
  return line;
}

}  // namespace cantle::partd
