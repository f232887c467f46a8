#include "cmd/partd/requests/writes.h"

#include "cmd/partd/requests/principal.h"
#include "cmd/partd/requests/redis_checks.h"
#include "cmd/partd/wire/write_methods.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/method.h"
#include "lib/common/model/reserved_keys.h"
#include "lib/common/model/space/point.h"
#include "lib/common/model/timeline.h"

namespace cantle::partd {

using base::Code;

void Writes::add_handlers(rpc::Server& server) {
  for (const auto& method : model::all_methods())
    if (const auto* write = wire::find_write_method(method))
      server.handle(method, std::bind_front(&Writes::decode_write, this, write->name, write->decode));
}

void Writes::decode_write(std::string_view method, DecodeWrite decode, const rpc::Call& call,
                          rpc::Responder responder) {
  auto request = decode(call.params);
  if (!request) return responder.fail(request.error());
  const auto attributed = attribute_write(call, request->client, request->digest);
  if (attributed) request->params = *attributed;
  write(*request, method, decode, std::move(responder));
}

base::Status Writes::check_expiry(const wire::WriteRequest& request) const {
  const auto expires = [](const wire::WriteOp& op) { return op.expires_ms.value_or(0) != 0; };
  if (request.ttl_ms.value_or(0) == 0 && std::none_of(request.ops.begin(), request.ops.end(), expires))
    return base::ok();
  // No tombstone could sort between such a version and the next.
  if (request.version && model::is_expiry_version(*request.version))
    return base::fail(Code::invalid,
                      "version " + to_string(*request.version) + " cannot have a TTL; write without a version");
  return base::ok();
}

void Writes::write(wire::WriteRequest& request, std::string_view method, DecodeWrite decode, rpc::Responder responder,
                   bool parked) {
  const auto map = tables_.installed(request.table);
  // Before any wait for `txnseq`, which counts the maps of the other table.
  if (map && !map->dropped)
    if (const auto same = wire::check_table(request, *map); !same) return responder.fail(same.error());
  if ((!map || map->dropped || request.txnseq > map->txnseq) && !parked) {
    auto params = std::make_shared<std::string>(request.params);
    const auto again = [this, params, method = std::string(method), decode, responder] {
      if (auto same = decode(*params)) write(*same, method, decode, responder, true);
    };
    const std::string table(request.table);
    const auto deadline = loop_.now() + request.deadline();
    if (!map || map->dropped)
      return parked_.park_unknown(
          table, deadline, params->size(), again,
          parked_.fail_unknown(table, responder, {Code::no_such_table, "no table '" + table + "'"}));
    return parked_.park(table, request.txnseq, deadline, params->size(), again, ParkedRequests::fail_late(responder));
  }
  count_++;
  // Without either TTL, a touch would make the record permanent.
  if (map && request.keep_value && !request.ttl_ms && model::default_ttl_ms(*map) == 0)
    return responder.fail({Code::invalid, "touch needs a TTL, because table " + map->name + " has no default ttl"});
  if (map && !request.ttl_ms) request.ttl_ms = model::default_ttl_ms(*map);
  if (const auto s = check_expiry(request); !s) return responder.fail(s.error());
  // cantle's own clients send the table's UUID, and refuse the reserved keys of applications themselves.
  if (request.table_uuid.none())
    for (const auto& op : request.ops)
      if (const auto s = model::check_not_reserved(op.key); !s && op.op == model::Op::put)
        return responder.fail(s.error());
  if (const auto dimensions = map ? model::dimensions(map->keyspace) : 0; dimensions != 0)
    for (const auto& op : request.ops)
      if (const auto s = model::check_point_key(dimensions, op.key); !s) return responder.fail(s.error());
  if (map && map->replication == model::Replication::quorum) {
    if (request.version)
      return responder.fail({Code::invalid,
                             "field 'version' is not a condition, and a quorum table assigns its own versions; use the "
                             "method cas with 'expect', or remove it"});
    if (const auto s = check_redis_request(request, *map); !s) return responder.fail(s.error());
    return quorum_.write(request, method, std::move(responder));
  }
  if (request.kind != model::WriteKind::write)
    return responder.fail({Code::invalid, std::string(method) + " is for quorum tables, and " +
                                              std::string(request.table) + " is a push table"});
  if (map && starts_closed(*map) != (request.writer != 0)) return responder.fail(model::fence_error(request.writer));
  if (map) wire::map_keys(model::key_mapping(*map), request);
  if (map && request.version)
    if (const auto s = guard_.check_write(*map, request.keys.front(), *request.version); !s)
      return responder.fail(s.error());
  const auto level = request.has_level || !map ? request.level : model::default_write_level(*map);
  push_.write(request, method, level, std::move(responder));
}

}  // namespace cantle::partd
