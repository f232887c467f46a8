#include "cmd/partd/requests/writes.h"

#include "lib/model/default_levels.h"
#include "lib/model/space/point.h"

namespace cantle::partd {

using base::Code;

void Writes::add_handlers(rpc::Server& server) {
  server.handle("put", std::bind_front(&Writes::decode_write, this, wire::decode_put));
  server.handle("delete", std::bind_front(&Writes::decode_write, this, wire::decode_delete));
  server.handle("batch", std::bind_front(&Writes::decode_write, this, wire::decode_batch));
  server.handle("cas", std::bind_front(&Writes::decode_write, this, wire::decode_cas));
  server.handle("append", std::bind_front(&Writes::decode_write, this, wire::decode_append));
  server.handle("incr", std::bind_front(&Writes::decode_write, this, wire::decode_incr));
}

void Writes::decode_write(DecodeWrite decode, const rpc::Call& call, rpc::Responder responder) {
  auto request = decode(call.params);
  if (!request) return responder.fail(request.error());
  write(*request, call.method, decode, std::move(responder));
}

void Writes::write(wire::WriteRequest& request, std::string_view method, DecodeWrite decode, rpc::Responder responder,
                   bool parked) {
  const auto map = tables_.installed(request.table);
  if ((!map || map->dropped || request.txnseq > map->txnseq) && !parked) {
    auto params = std::make_shared<std::string>(request.params);
    const auto again = [this, params, method = std::string(method), decode, responder] {
      if (auto same = decode(*params)) write(*same, method, decode, responder, true);
    };
    const std::string table(request.table);
    const auto deadline = loop_.now() + request.deadline();
    if (!map || map->dropped)
      return parked_.park_unknown(table, deadline, params->size(), again, [responder, table] {
        responder.fail({Code::no_such_table, "no table '" + table + "'"});
      });
    return parked_.park(table, request.txnseq, deadline, params->size(), again, [responder] {
      responder.fail({Code::unavailable, "timed out waiting for the requested partition map version; retry"});
    });
  }
  count_++;
  if (const auto dimensions = map ? model::dimensions(map->keyspace) : 0; dimensions != 0)
    for (const auto& op : request.ops)
      if (const auto s = model::check_point_key(dimensions, op.key); !s) return responder.fail(s.error());
  if (map && map->replication == model::Replication::quorum)
    return quorum_.write(request, method, std::move(responder));
  if (request.kind != model::WriteKind::write)
    return responder.fail({Code::invalid, std::string(method) + " is for quorum tables, and " +
                                              std::string(request.table) + " is a push table"});
  if (map) wire::map_keys(model::key_mapping(*map), request);
  if (map && request.version)
    if (const auto s = guard_.check_write(*map, request.keys.front(), *request.version); !s)
      return responder.fail(s.error());
  const auto level = request.has_level || !map ? request.level : model::default_write_level(*map);
  push_.write(request, method, level, std::move(responder));
}

}  // namespace cantle::partd
