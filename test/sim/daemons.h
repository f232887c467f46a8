// PartdNode and PushNode: one run of the production partd or replpush on a SimHost. They do the job of main().
//
// Create a node after Process::restart(). Destroy it in a later event than the one in which its process died, because
// its code may still be on the stack. The cluster is named "c" and must exist (init_cluster in md_rpc.h).
#pragma once

#include "cmd/partd/config.h"
#include "cmd/partd/engine/engine.h"
#include "cmd/partd/push/logic/push_server.h"
#include "cmd/replpush/logic/mover.h"
#include "lib/store/disk/data_dir.h"
#include "test/sim/host.h"

namespace cantle::partd {
class Service;
}
namespace cantle::replpush {
class Service;
}

namespace cantle::sim {

class PartdNode {
 public:
  // Called just before the process exits with an error. `cancelled`: a graceful shutdown ran out of time.
  using Failed = std::function<void(const base::Error&)>;
  // Fills in the server ID, the cluster and the addresses of `config`.
  PartdNode(const HostParts& parts, partd::Config config, Failed failed);
  ~PartdNode();

  void shut_down();  // as on SIGTERM
  bool serving() const { return ready_ && !stopping_ && process_.alive(); }
  partd::Service& service() { return *service_; }
  store::Engine* engine();       // null until the store is open
  proto::PushServer* machine();  // null until the server has joined the cluster
  size_t unanswered() const;
  store::Identity identity() const;
  model::Incarnation incarnation() const { return identity().incarnation; }

 private:
  void fail(const base::Error& error);

  Process& process_;
  Failed failed_;
  SimHost host_;
  std::unique_ptr<partd::Service> service_;
  bool ready_ = false, stopping_ = false;
};

class PushNode {
 public:
  explicit PushNode(const HostParts& parts);
  ~PushNode();

  void shut_down();  // as on SIGTERM
  const proto::mover::Mover& mover() const;
  std::string pending() const;  // one line about unfinished work; empty if there is none

 private:
  Process& process_;
  SimHost host_;
  std::unique_ptr<replpush::Service> service_;
};

}  // namespace cantle::sim
