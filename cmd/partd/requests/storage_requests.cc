#include "cmd/partd/requests/storage_requests.h"

#include <utility>

#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/requests/index_problems.h"
#include "lib/common/model/messages/storage_messages.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

void StorageRequests::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.storage_usage, [this](const auto& responder) { send_usage(responder); });
  rpc::serve(server, kRpc.storage_purge, std::bind_front(&StorageRequests::serve_purge, this));
  rpc::serve(server, kRpc.storage_compact, [this](const auto& responder) {
    engine_.reclaimer().compact();
    send_usage(responder);
  });
}

void StorageRequests::send_usage(const rpc::Reply<model::StorageUsage>& responder) {
  engine_.reclaimer().usage([responder, format = identity_.format](model::StorageUsage usage) {
    usage.format = format;
    responder.ok(usage);
  });
}

void StorageRequests::serve_purge(const model::PurgeRequest& request,
                                  const rpc::Reply<model::StorageUsage>& responder) {
  if (!request.accept_loss)
    return responder.fail({base::Code::invalid, "purged data cannot be recovered; set accept_loss to confirm"});
  engine_.reclaimer().purge_trash(request.table, [this, responder](const base::Status& purged) {
    purged ? send_usage(responder) : responder.fail(purged.error());
  });
}

void StorageRequests::add_status(model::StatusReply& reply) const {
  const auto store = engine_.status();
  const auto health = engine_.index().health();
  for (auto& problem : index_problems(reply.server, store, health)) reply.problems.push_back(std::move(problem));
  reply.counts.insert(reply.counts.end(),
                      {{"index_checksummed", health.checksummed ? 1U : 0U},
                       {"index_probes", health.probe_failure == store::ProbeFailure::none ? 1U : 0U},
                       {"index_map_bytes", store.index.map_bytes},
                       {"index_disk_bytes", store.index.allocated_bytes},
                       {"index_disk_free_bytes", store.index.disk_free}});
  for (const int pid : store.stale_readers)
    reply.problems.push_back(
        {"stale-reader",
         "",
         {},
         "process " + std::to_string(pid) + " has held an index snapshot for over a minute, so the index grows",
         "resume or stop that process, then run zkctl node compact " + reply.server.name});
}

}  // namespace cantle::partd
