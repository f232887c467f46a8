// Router: finds the replica for a client request, forwards the request, or parks it until there is a leader.
//
// A request that needs a leader is answered NOT_LEADER only with a leader's name, or when none was found in time.
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "cmd/partd/links.h"
#include "cmd/partd/quorum/hooks.h"
#include "cmd/partd/quorum/logic/quorum_tables.h"
#include "cmd/partd/quorum/replica_set.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::partd::quorum {

// Requests that came while nobody leads wait here for whoever will, and no longer than this.
constexpr base::Duration kLeaderWait = std::chrono::milliseconds(1500);
constexpr size_t kHeldMax = 4096;
constexpr size_t kHeldBytesMax = size_t{32} << 20;

// An encoded client request and the fields that routing needs.
struct ClientCall {
  std::string_view method, params;
  model::TxnSeq txnseq;  // of the installed map
  bool hop = false;      // the client allows forwarding
  base::Duration timeout{};
};

struct Held {
  model::PartitionId partition;
  base::Instant until;
  std::string method, params;
  rpc::Responder responder;
  base::Error error;  // if none is found
};

class Router {
 public:
  Router(io::Loop& loop, Links& links, const QuorumHooks& hooks, const proto::QuorumTables& tables,
         const ReplicaSet& replicas, model::ServerId self)
      : loop_(loop), links_(links), hooks_(hooks), tables_(tables), replicas_(replicas), self_(std::move(self)) {}

  const model::ServerId& self() const { return self_; }
  const model::KeyMapping& mapping_of(std::string_view table) const;
  // Returns the local replica, or null after refusing or forwarding the request.
  Replica* route(const proto::quorum_tables::Where& where, const ClientCall& call, const rpc::Responder& responder);
  // Forwards the request to the leader, answers with the leader's name, or parks the request.
  void not_leader(const model::PartitionId& partition, const base::Error& error, const ClientCall& call,
                  const rpc::Responder& responder);
  // The partition's leader, if the local replica knows it and it is another, reachable server.
  std::optional<model::ServerId> remote_leader(const model::PartitionId& partition) const;
  void send(const model::ServerId& to, const ClientCall& call, rpc::Peer::Done done);
  // Sends a request of this server's own through another replica, which forwards it, unless the leader is known to be
  // reachable. This works around a broken link between two servers. False: the request was not sent.
  bool relay(const model::Partition& partition, const ClientCall& call, const rpc::Responder& responder);
  // Servers that relay() avoids, which includes those that do not answer health probes.
  void set_unfit(std::set<model::ServerId> servers) { unfit_ = std::move(servers); }
  // Returns the partition's parked requests for a retry, once it has a leader or its replica has stopped.
  std::vector<Held> release_held(const model::PartitionId& partition);
  void expire_held();

  // Stops parking requests and forwarding them to leaders.
  void drain() { draining_ = true; }
  bool draining() const { return draining_; }
  bool leader_known(const Replica& r) const;

 private:
  bool usable(const model::ServerId& server) const;
  void elsewhere(const model::Partition& p, const ClientCall& call, const rpc::Responder& responder);
  std::vector<Held> take_held(const std::function<bool(const Held&)>& which);

  io::Loop& loop_;
  Links& links_;
  const QuorumHooks& hooks_;
  const proto::QuorumTables& tables_;
  const ReplicaSet& replicas_;
  model::ServerId self_;
  std::set<model::ServerId> unfit_;
  std::deque<Held> held_;
  std::unordered_map<model::PartitionId, size_t> held_counts_;
  size_t held_bytes_ = 0;
  bool draining_ = false;
};

}  // namespace cantle::partd::quorum
