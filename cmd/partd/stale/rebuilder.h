// Rebuilder: one attempt to make a stale data directory safe to use, before the server starts serving.
//
// It reads the current maps and the other servers' status, then replaces the stale replicas with empty ones that are
// marked as incomplete. Replication refills those as it does after disk damage. An interrupted attempt can be repeated.
#pragma once

#include <functional>

#include "cmd/partd/cluster/peers.h"
#include "cmd/partd/stale/rebuild_plan.h"
#include "cmd/partd/storage.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class Rebuilder {
 public:
  struct Outcome {
    std::string waiting;  // why the directory is still stale; empty: done
    std::set<model::ServerId> missing;
  };
  using Done = std::function<void(const Outcome&)>;

  Rebuilder(io::Loop& loop, Storage& storage, coord::Session& session, const coord::Layout& layout, Peers& peers)
      : loop_(loop), storage_(storage), session_(session), layout_(layout), peers_(peers) {}
  // Call once.
  void run(std::set<model::ServerId> accepted, Done done);

 private:
  // A phase starts its operations with begin(); the next phase runs when all of them have succeeded.
  using Phase = void (Rebuilder::*)();
  store::Done begin();
  void enter(size_t phase);

  void list();
  void survey();
  void read_map(const std::string& table);
  void decide();
  void record_rollbacks();
  void start_timelines();
  void retag();
  void discard();
  void create();

  io::Loop& loop_;
  Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  Peers& peers_;
  std::set<model::ServerId> accepted_;
  Done done_;
  size_t phase_ = 0, pending_ = 0;
  std::map<std::string, client::MdClient::MapPtr> maps_;  // null: dropped, or not read yet
  std::vector<std::unique_ptr<rpc::Peer>> connections_;
  IntactReplicas intact_;
  RebuildPlan plan_;
  std::vector<client::MdClient::MapPtr> rolled_back_;
  Outcome outcome_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
