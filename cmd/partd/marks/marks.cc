#include "cmd/partd/marks/marks.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/marks/fenced_tables.h"
#include "cmd/partd/requests/principal.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/model/messages/mark_lapse.h"
#include "lib/common/model/messages/table_access.h"
#include "lib/common/model/shifted_lsn.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd::marks {

using base::Code;

namespace {

constexpr base::Duration kStepGrace = std::chrono::milliseconds(100);
constexpr size_t kQueuedReadersMax = 16384;

void reply_with_mark(const rpc::Responder& responder, const base::Result<model::Mark>& mark) {
  mark ? responder.ok(wire::encode(*mark)) : responder.fail(mark.error());
}

Holder::Done answer_to(const model::MarkRequest& request, const rpc::Responder& responder) {
  return [responder, shift = !request.tables.front().timeline](base::Result<model::Mark> mark) {
    if (mark && shift)
      for (auto& range : mark->ranges) range.end.lsn = shift_lsn(range.end.epoch, range.end.lsn);
    reply_with_mark(responder, mark);
  };
}

base::Status check_mark_request(const model::MarkRequest& request, const rpc::Caller& caller) {
  if ((request.fence != 0 && request.tables.empty()) || (request.snapshots && request.tables.size() != 1))
    return base::fail(Code::invalid, "a fence needs at least one table, and snapshots need exactly one");
  std::set<std::string_view> names;
  for (const auto& table : request.tables) {
    if (const auto& who = caller.principal;
        who && !who->permissive && !who->is_operator && !who->reads.contains(table.name)) {
      base::Error denied(Code::denied, "mark requires the reader role on table " + base::excerpt(table.name));
      denied.detail = rpc::kForbidden;
      return base::fail(std::move(denied));
    }
    if (request.fence != 0 && table.keys != model::Interval{})
      return base::fail(Code::invalid, "a fence applies to a whole table");
    if (table.keys.empty() || !names.insert(table.name).second)
      return base::fail(Code::invalid, "table " + base::excerpt(table.name) + " is named twice or has no keys");
    if (table.timeline.has_value() != request.tables.front().timeline.has_value())
      return base::fail(Code::invalid, "give a timeline for every table or for none");
  }
  return base::ok();
}

}  // namespace

void Marks::add_handlers(rpc::Server& server) {
  const auto handle = [&](const model::MethodInfo& method, auto serve) {
    server.handle(method, [this, serve](const rpc::Call& call, const rpc::Responder& responder) {
      if (const auto served = (this->*serve)(call, responder); !served) responder.fail(served.error());
    });
  };
  handle(kRpc.mark, &Marks::take);
  handle(kRpc.fence, &Marks::take);
  handle(kRpc.mark_step, &Marks::step);
  handle(kRpc.scan_keep, &Marks::keep);
  server.on_gone(lifetime_.guard([this](uint64_t connection) { scans_.disconnected(connection, loop_.now()); }));
  server.handle(kRpc.table_access, [this](const rpc::Call& call, const rpc::Responder& responder) {
    const auto request = wire::decode<model::TableAccessRequest>(call.params);
    if (!request) return responder.fail(request.error());
    const auto& who = call.caller.principal;
    model::TableAccess access{.is_operator = !who || who->permissive || who->is_operator};
    const bool unrestricted = !who || who->permissive || who->is_server;
    access.may_read = unrestricted || who->reads.contains(request->table);
    access.may_write = unrestricted || who->writes.contains(request->table);
    access.principal = principal_name(call.caller);
    const auto states = fence_states(storage_.engine(), tables_);
    if (const auto map = tables_.installed(request->table); map && states.contains(map->table))
      access.closed = states.at(map->table);
    responder.ok(wire::encode(access));
  });
  rpc::serve(server, kRpc.fence_list,
             [this](const auto& reply) { reply.ok(fenced_tables(storage_.engine(), tables_)); });
}

void Marks::report(model::StatusReply& status) const {
  const auto engine = storage_.engine().status();
  status.counts.push_back({"scans_kept", scans_.count()});
  status.counts.push_back({"snapshots_open", engine.pins});
  status.counts.push_back({"snapshot_memory_bytes", scans_.memory(engine)});
  status.counts.push_back({"snapshot_marks", snapshot_marks_});
  if (const auto reason = scans_.waiting(loop_.now()))
    status.problems.push_back({"readers-waiting",
                               {},
                               {},
                               "scans and counts are waiting: " + *reason,
                               "run fewer long reads at once, or raise --memory-mib if memory is the limit"});
}

base::Status Marks::take(const rpc::Call& call, const rpc::Responder& responder) {
  TRY_ASSIGN(auto request, wire::decode<model::MarkRequest>(call.params));
  TRY(check_mark_request(request, call.caller));
  if ((call.method == kRpc.fence) != (request.fence != 0))
    return base::fail(Code::invalid, "the field 'fence' is required by the method fence, and not allowed in mark");
  if (request.tables.empty()) {
    const proto::health::Now now{loop_.now(), loop_.wall_ms()};
    reply_with_mark(responder, model::Mark{clock_.time(now).value_or(now.wall)});
    return base::ok();
  }
  request.sharers.reset();
  if (request.snapshots && request.fence == 0) return enqueue(std::move(request), call, responder);
  coordinate(request, principal_name(call.caller), answer_to(request, responder));
  return base::ok();
}

void Marks::coordinate(const model::MarkRequest& request, const std::string& principal, Holder::Done done) {
  auto servers = servers_of(request);
  if (!servers) return done(base::fail(servers.error()));
  const auto taking = std::make_shared<Taking>(
      Taking{{request.tables, std::move(*servers)}, loop_.random().u64(), request, principal, std::move(done)});
  send(taking, taking->taker.start());
}

base::Status Marks::enqueue(model::MarkRequest request, const rpc::Call& call, const rpc::Responder& responder) {
  TRY(servers_of(request));  // checks the table
  if (readers_.size() >= kQueuedReadersMax)
    return base::fail(Code::overloaded, "too many readers are waiting for snapshots on this server (limit " +
                                            std::to_string(kQueuedReadersMax) + "); retry later");
  const auto table = request.tables.front();
  readers_.emplace(++last_reader_, answer_to(request, responder));
  proto::marks::ReaderQueue::Reader reader{last_reader_, std::move(request), principal_name(call.caller), {}, 0,
                                           loop_.now()};
  const auto map = tables_.installed(table.name);
  for (const auto& partition : map->partitions) {
    if (partition.interval.intersect(table.keys).empty()) continue;
    if (reader.partitions++ == 0) reader.span.begin = partition.interval.begin;
    reader.span.end = partition.interval.end;
  }
  queues_[table.uuid].add(std::move(reader));
  serve_readers();
  return base::ok();
}

void Marks::serve_readers() {
  const auto now = loop_.refresh_now();
  std::erase_if(queues_, [now](const auto& entry) { return entry.second.idle(now); });
  std::optional<base::Instant> wake_at;
  for (auto& entry : queues_) {
    auto& queue = entry.second;
    reply(queue.refuse_overdue(now));
    if (const auto next = queue.start(now)) {
      snapshot_marks_++;
      const auto finish = [this, table = entry.first, id = next->id](const base::Result<model::Mark>& mark) {
        if (const auto it = queues_.find(table); it != queues_.end())
          reply(it->second.finish(id, mark, loop_.refresh_now()));
        loop_.defer(lifetime_.guard([this] { serve_readers(); }));
      };
      coordinate(next->request, next->principal, finish);
    }
    if (const auto at = queue.wake_at()) wake_at = std::min(wake_at.value_or(*at), *at);
  }
  if (wake_at) timer_.start(std::max<base::Duration>(*wake_at - now, std::chrono::milliseconds(1)));
}

void Marks::reply(const Replies& replies) {
  for (const auto& each : replies) readers_.extract(each.id).mapped()(each.mark);
}

base::Result<std::set<model::ServerId>> Marks::servers_of(const model::MarkRequest& request) {
  std::set<model::ServerId> servers{peers_.self()};
  for (const auto& table : request.tables) {
    const auto map = tables_.installed(table.name);
    if (!map || map->dropped || map->table != table.uuid)
      return base::fail(Code::unavailable, "table " + base::excerpt(table.name) + " was dropped, or is not known yet");
    if (map->replication != model::Replication::quorum)
      return base::fail(Code::invalid, "marks are for quorum tables, and " + table.name + " is a push table");
    for (const auto& partition : map->partitions)
      if (!partition.interval.intersect(table.keys).empty())
        for (const auto& replica : partition.assignments) servers.insert(replica.server);
  }
  return servers;
}

void Marks::send(const std::shared_ptr<Taking>& taking, const std::vector<proto::marks::Taker::Send>& sends) {
  for (const auto& each : sends) {
    model::MarkStepRequest request{taking->id, each.step, {}, each.expired_by};
    if (each.step == model::MarkStep::quiet) request.mark = taking->request;
    const auto done = lifetime_.guard([this, taking, each](base::Result<model::Mark> reply) {
      if (taking->taker.result()) return;
      send(taking, taking->taker.on_reply(each, std::move(reply)));
      if (const auto& result = taking->taker.result()) taking->done(*result);
    });
    if (each.to == peers_.self())
      loop_.defer(lifetime_.guard([this, taking, request, done] { holder_.step(request, done, taking->principal); }));
    else
      peers_.links().call(each.to, kRpc.mark_step, with_principal(wire::encode(request), taking->principal),
                          model::mark_round_limit(taking->request.lapse_ms, each.step) + kStepGrace,
                          [done](const auto& bytes) { done(rpc::decode_message<model::Mark>(bytes)); });
  }
}

base::Status Marks::step(const rpc::Call& call, const rpc::Responder& responder) {
  TRY_ASSIGN(const auto request, wire::decode<model::MarkStepRequest>(call.params));
  holder_.step(
      request, [responder](const base::Result<model::Mark>& mark) { reply_with_mark(responder, mark); },
      original_principal(call));
  return base::ok();
}

base::Status Marks::keep(const rpc::Call& call, const rpc::Responder& responder) {
  TRY_ASSIGN(const auto request, wire::decode<model::ScanKeepRequest>(call.params));
  scans_.renew(request, call.caller.connection, loop_.now());
  responder.ok();
  return base::ok();
}

}  // namespace cantle::partd::marks
