// StorageRequests: the storage.* methods, and the index's part of the status reply.
#pragma once

#include "cmd/partd/engine/engine.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/rpc/server.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class StorageRequests {
 public:
  StorageRequests(store::Engine& engine, const store::Identity& identity) : engine_(engine), identity_(identity) {}

  void add_handlers(rpc::Server& server);
  void add_status(model::StatusReply& reply) const;

 private:
  void serve_purge(const model::PurgeRequest& request, const rpc::Reply<model::StorageUsage>& responder);
  void send_usage(const rpc::Reply<model::StorageUsage>& responder);

  store::Engine& engine_;
  const store::Identity& identity_;
};

}  // namespace cantle::partd
