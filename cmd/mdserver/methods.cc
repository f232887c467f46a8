#include "cmd/mdserver/methods.h"

#include "lib/common/rpc/typed.h"

namespace cantle::mdserver {

void serve_methods(rpc::Server& server, meta::Service& service, std::function<model::MdStatusReply()> status) {
  rpc::serve(server, kRpc.md_change, [&](const auto& request, const auto& reply) { service.change(request, reply); });
  rpc::serve(server, kRpc.md_store, [&](const auto& request, const auto& reply) { service.store(request, reply); });
  rpc::serve(server, kRpc.md_outcome, [&](const auto& request, const auto& reply) { service.outcome(request, reply); });
  rpc::serve(server, kRpc.md_find, [&](const auto& request, const auto& reply) { service.find(request, reply); });
  rpc::serve(server, kRpc.md_get, [&](const auto& request, const auto& reply) { service.get(request, reply); });
  rpc::serve(server, kRpc.md_discover,
             [&](const auto& request, const auto& reply) { service.discover(request, reply); });
  rpc::serve(server, kRpc.md_restore, [&](const auto& request, const auto& reply) { service.restore(request, reply); });
  rpc::serve(server, kRpc.md_join, [&](const auto& request, const auto& reply) { service.join(request, reply); });
  rpc::serve(server, kRpc.md_leave, [&](const auto& request, const auto& reply) { service.leave(request, reply); });
  server.handle(kRpc.md_fetch, [&](const rpc::Call& call, const rpc::Responder& responder) {
    const auto request = rpc::request_of(kRpc.md_fetch, call.params);
    if (!request) return responder.fail(request.error());
    const auto reply = call.caller.table_scoped ? service.fetch_within_table(*request) : service.fetch(*request);
    reply ? responder.ok(wire::encode(*reply)) : responder.fail(reply.error());
  });
  server.handle(kRpc.status, [status = std::move(status)](const rpc::Call&, rpc::Responder responder) {
    responder.ok(wire::encode(status()));
  });
  rpc::serve(server, kRpc.md_abort, [&](const auto& request, const auto& reply) {
    service.abort(request);
    reply.ok({});
  });
  rpc::serve_notification(server, kRpc.md_abort, [&](const auto& request) { service.abort(request); });
}

}  // namespace cantle::mdserver
