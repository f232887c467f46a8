#include "cmd/partd/requests/admin.h"

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/log_report.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/requests/table_list.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/recovery.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::partd {

using base::Code;

namespace {

struct Hashing {
  model::HashReply reply;
  rpc::Responder responder;
  size_t left = 0;
  bool failed = false;
};

}  // namespace

void Admin::add_handlers(rpc::Server& server) {
  server.handle(kRpc.route, std::bind_front(&Admin::serve_route, this));
  server.handle(kRpc.tables, std::bind_front(&Admin::serve_tables, this));
  server.handle(kRpc.hash, std::bind_front(&Admin::serve_hash, this));
  server.handle(kRpc.sample, std::bind_front(&Admin::serve_sample, this));
  rpc::serve(server, kRpc.drop, std::bind_front(&Admin::serve_drop, this));
  rpc::serve(server, kRpc.drain, std::bind_front(&Admin::serve_drain, this));
  rpc::serve(server, kRpc.quorum_report, std::bind_front(&Admin::serve_quorum_report, this));
  rpc::serve_notification(server, kRpc.map_changed,
                          [this](const auto& changed) { maps_.hint(changed.table, changed.txnseq); });
}

model::RoutePartition Admin::route_of(const model::Partition& p) const {
  model::RoutePartition r{p.id, p.region, p.interval, p.state, p.min_txnseq, {}};
  for (const auto& a : p.assignments) {
    model::RouteServer s{
        .server = a.server, .slot = a.slot, .state = a.state, .tcp = {}, .unix_path = {}, .live = false};
    if (const auto* entry = peers_.servers().find(a.server)) {
      s.tcp = entry->active.tcp;
      s.unix_path = entry->active.unix_socket;
      s.live = entry->live;
    }
    r.servers.push_back(std::move(s));
  }
  return r;
}

// False: the table is not known here (yet); the request comes again when it is, or is refused.
bool Admin::know(const std::string& table, const rpc::Call& call, const rpc::Responder& responder,
                 void (Admin::*serve)(const rpc::Call&, rpc::Responder)) {
  const auto map = tables_.installed(table);
  if (map && !map->dropped) return true;
  const auto refuse = parked_.fail_unknown(table, responder, {Code::no_such_table, "no table '" + table + "'"});
  if (call.caller.connection == 0) return refuse(), false;  // it has waited already
  auto kept = std::make_shared<std::pair<std::string, std::string>>(call.method, call.params);
  parked_.park_unknown(
      table, loop_.now() + ParkedRequests::kUnknownWait, kept->second.size(),
      [this, kept, responder, serve] {
        const rpc::Caller nobody;
        (this->*serve)({kept->first, kept->second, nobody}, responder);
      },
      refuse);
  return false;
}

void Admin::serve_route(const rpc::Call& call, rpc::Responder responder) {
  auto request = wire::decode<model::RouteRequest>(call.params);
  if (!request) return responder.fail(request.error());
  if (!know(request->table, call, responder, &Admin::serve_route)) return;
  const auto newest = tables_.installed(request->table);
  const bool push = newest && newest->replication == model::Replication::push;
  const auto map = request->full && push ? push_.machine().settled(request->table) : newest;
  if (!map || map->dropped) {
    if (newest && !map) return responder.fail({Code::unavailable, "the partition map is not published yet; retry"});
    return responder.fail({Code::no_such_table, "no table '" + request->table + "'"});
  }
  if (request->txnseq > map->txnseq) maps_.hint(request->table, request->txnseq);
  model::RouteReply reply{request->table, map->table, map->txnseq, {}, {}};
  if (map->keyspace == model::Keyspace::hash) reply.hash = model::option(*map, model::kHashOption);
  if (const auto n = model::dimensions(map->keyspace); n != 0) reply.dimensions = static_cast<uint32_t>(n);
  if (request->full) {
    reply.map = wire::encode_whole_map(*map);
  } else if (request->key) {
    const auto* p = model::find_by_key(*map, *request->key);
    if (p == nullptr) return responder.fail({Code::faulted, "no partition covers the key"});
    reply.partitions.push_back(route_of(*p));
  } else {
    for (const auto& p : map->partitions) reply.partitions.push_back(route_of(p));
  }
  responder.ok(wire::encode(reply));
}

void Admin::serve_tables(const rpc::Call& call, const rpc::Responder& responder) {
  if (!maps_.complete())
    return responder.fail({Code::unavailable, "the server has not loaded the partition map of every table yet; retry"});
  std::set<std::string> names;
  for (const auto& name : push_.machine().tables()) names.insert(name);
  for (const auto& name : quorum_.tables().tables()) names.insert(name);
  responder.ok(wire::encode(list_tables(tables_, names, call.caller)));
}

void Admin::serve_hash(const rpc::Call& call, rpc::Responder responder) {
  const auto request = wire::decode<model::HashRequest>(call.params);
  if (!request) return responder.fail(request.error());
  if (!know(request->table, call, responder, &Admin::serve_hash)) return;
  const auto map = tables_.installed(request->table);
  auto state = std::make_shared<Hashing>();
  state->reply.txnseq = map->txnseq;
  state->responder = std::move(responder);
  std::vector<push::CopyStatus> copies;
  for (auto& c : tables_.copies())
    if (c.table == request->table && !c.copy.aside && c.state != "creating" &&
        (request->partition.none() || request->partition == c.copy.partition))
      copies.push_back(std::move(c));
  state->left = copies.size();
  if (copies.empty()) {
    if (!request->partition.none())
      return state->responder.fail({Code::not_found, "this server has no replica of the partition"});
    return state->responder.ok(wire::encode(state->reply));
  }
  for (const auto& c : copies)
    storage_.engine().hash(c.copy.partition, lifetime_.guard([this, state, c](base::Result<store::Engine::HashAt> at) {
      state->left--;
      if (state->failed) return;
      if (!at) {
        state->failed = true;
        return state->responder.fail(at.error());
      }
      const auto sum = at->hash.records;  // without tombstones, which replicas collect at different times
      std::string raw;
      base::put_u64_be(raw, sum.high);
      base::put_u64_be(raw, sum.low);
      state->reply.partitions.push_back({c.copy.partition, c.copy.region, c.copy.assignment, c.copy.interval,
                                         at->hash.record_count, at->hash.tombstone_count, at->hash.bytes, raw,
                                         at->at.lsn, c.state == "serving", quorum_.leads(c.copy.partition)});
      if (state->left > 0) return;
      std::sort(state->reply.partitions.begin(), state->reply.partitions.end(),
                [](const auto& a, const auto& b) { return a.interval.begin < b.interval.begin; });
      state->responder.ok(wire::encode(state->reply));
    }));
}

void Admin::serve_sample(const rpc::Call& call, rpc::Responder responder) {
  const auto request = wire::decode<model::SampleRequest>(call.params);
  if (!request) return responder.fail(request.error());
  if (request->points == 0 || request->points > model::kSamplePointsMax)
    return responder.fail({Code::invalid, "points must be 1 to " + std::to_string(model::kSamplePointsMax)});
  if (!know(request->table, call, responder, &Admin::serve_sample)) return;
  tasks_.run(sample(request->partition, request->points), [responder](const base::Result<model::SampleReply>& reply) {
    reply ? responder.ok(wire::encode(*reply)) : responder.fail(reply.error());
  });
}

io::Task<model::SampleReply> Admin::sample(model::PartitionId partition, uint32_t points) {
  auto& engine = storage_.engine();
  if (!engine.replicas().find(partition))
    co_return base::fail(Code::not_found, "this server has no replica of the partition");
  // Flushing first includes the records that are only in the memtable.
  CO_TRY(co_await io::await_result([&](auto done) { engine.drain(done); }));
  const auto read_keys = [&](auto done) { engine.readers().sample(partition, points + 1, done); };
  CO_TRY_ASSIGN(const auto keys, co_await io::await_result<std::vector<std::string>>(read_keys));
  model::SampleReply reply;
  const auto size = engine.readers().size(partition);
  reply.bytes = size.bytes;
  reply.records = size.records;
  for (const bool reverse : {false, true}) {
    store::ScanRange one;
    one.reverse = reverse;
    one.records_max = 1;
    CO_TRY(engine.readers().scan(partition, one, [&](std::string_view key, const store::Found&) {
      (reverse ? reply.last : reply.first) = std::string(key);
      return true;
    }));
  }
  for (size_t i = 0; i < keys.size(); i++) {
    if (keys[i] <= reply.first || keys[i] >= reply.last ||
        (!reply.points.empty() && keys[i] <= reply.points.back().key))
      continue;
    reply.points.push_back({keys[i], size.bytes * (i + 1) / (points + 1)});
  }
  co_return reply;
}

void Admin::serve_drop(const model::DropRequest& request, const rpc::Responder& responder) {
  const auto id = push_.inbox().add({responder, PushInbox::Call::Kind::drop, {}, {}});
  push::DropAsked in;
  in.call = id;
  in.message = &request;
  // A copy that was set aside takes no more appends: what was proved of it stays proved.
  const auto live = storage_.engine().replicas().find(request.partition);
  if (live && live->id.assignment == request.assignment)
    in.end = storage_.engine().replicas().log_end(request.partition);
  push_.input(in);
}

void Admin::serve_drain(const model::DrainRequest& request, const rpc::Reply<model::DrainReply>& responder) {
  push_.input(push::DrainAsked{request.on});
  run_.set_draining(request.on);
  membership_.update_active();
  responder.ok(model::DrainReply{push_.unanswered()});
}

// quorum.report: how far each copy of one partition of a quorum table goes, for an operator who has lost its majority.
void Admin::serve_quorum_report(const model::QuorumReportRequest& request,
                                const rpc::Reply<model::QuorumReportReply>& responder) {
  // Until its maps are here it cannot say which of its copies take part.
  if (!maps_.complete()) return responder.fail({Code::unavailable, "starting"});
  model::QuorumReportReply reply;
  reply.server = peers_.self();
  reply.cluster = storage_.identity().cluster;
  std::map<model::AssignmentId, std::string> roles;
  for (const auto& r : quorum_.replicas())
    if (r.replica) roles[r.copy.held.assignment] = r.replica->role;
  for (const auto& t : storage_.engine().replicas().all()) {
    if (t.id.partition != request.partition || t.mode != store::LogMode::quorum) continue;
    if (reply.copies.size() == model::kCopyReportsMax) break;
    model::CopyReport c;
    c.server = peers_.self();
    c.incarnation = storage_.identity().incarnation;
    c.table = t.table;
    c.partition = t.id.partition;
    c.region = t.region;
    c.assignment = t.id.assignment;
    c.whole = t.whole;
    const auto role = roles.find(t.id.assignment);
    c.state = t.state != store::TenureState::live ? "aside" : role == roles.end() ? "idle" : role->second;
    if (const auto log = t.state == store::TenureState::live ? storage_.engine().quorum_logs().state(t.id.partition)
                                                             : std::nullopt) {
      store::report_log(*log, c);
    } else {
      c.end = t.applied;
      c.commit = t.applied.lsn;
    }
    reply.copies.push_back(std::move(c));
  }
  responder.ok(reply);
}

}  // namespace cantle::partd
