// LibraryClient: a simulated process with the production client.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "lib/common/io/loop.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/gateway/sessions.h"
#include "test/sim/io/context.h"
#include "test/sim/quorum/quorum_world.h"

namespace cantle::sim {

class LibraryClient {
 public:
  LibraryClient(QuorumWorld& world, const std::string& name) : process(world.scheduler, name, "client") {
    context_of(loop_) = {&process, &world.network};
    session_ = world.coord.open(process);
    own_.emplace(loop_, gateway::Discovery{.servers = &servers_.emplace(loop_, *session_, world.layout)}, "");
  }
  ~LibraryClient() { process.kill(); }

  client::Client& client() { return own_->client(); }
  void txn(std::vector<model::TxnOp> ops, const client::TxnOptions& options, client::Done<model::TxnReply> done) {
    process.after({},
                  [this, ops = std::move(ops), options, done = std::move(done)] { client().txn(ops, options, done); });
  }

  Process process;

 private:
  io::Loop loop_;
  std::unique_ptr<coord::Session> session_;
  std::optional<client::CoordServers> servers_;
  std::optional<gateway::Session> own_;
};

}  // namespace cantle::sim
