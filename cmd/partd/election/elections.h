// Elections: the I/O of leader election: heartbeats, durable epoch promises, votes and leader records.
#pragma once

#include <functional>
#include <string>

#include "cmd/partd/election/drop_fence.h"
#include "cmd/partd/election/election_watches.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/quorum/transport.h"
#include "lib/common/io/loop.h"
#include "lib/common/rpc/typed.h"
#include "lib/control/coord/governments.h"

namespace cantle::partd::quorum {

constexpr int kNewsShare = 3;  // to one part of the time in which every replica is looked at for news, of beacons
constexpr base::Duration kBeaconTimeout = std::chrono::milliseconds(1000);
constexpr base::Duration kSuspectTimeout = std::chrono::milliseconds(400);

class Elections {
 public:
  Elections(io::Loop& loop, store::QuorumLogs& logs, ReplicaSet& replicas, Transport& transport, model::ServerId self,
            model::Incarnation incarnation, coord::Session& session, const coord::Layout& layout)
      : loop_(loop),
        logs_(logs),
        replicas_(replicas),
        transport_(transport),
        self_(std::move(self)),
        beacons_(self_, incarnation, loop.refresh_now()),
        governments_(session, layout),
        watches_(session, layout, governments_, self_, std::bind_front(&Elections::rung, this)),
        drop_fence_(session, layout) {}

  void add_handlers(rpc::Server& server);
  proto::Beacons& beacons() { return beacons_; }
  ElectionWatches& watches() { return watches_; }
  // Withdraws the votes and heartbeat state of a replica that has stopped.
  void forget(const Replica& r);
  void forget_table(const model::TableUuid& table);
  uint64_t joined() const { return joined_; }
  uint64_t won() const { return won_; }
  void send_beacons();
  void coord_event(coord::Event event);

  void perform(Replica& r, proto::election::ReadGovernment& e);
  void perform(Replica& r, proto::election::SwapGovernment& e);
  void perform(Replica& r, proto::election::Seal& e);
  void perform(Replica& r, proto::election::PutVote& e);
  void perform(Replica& r, proto::election::RemoveVote& e);
  void perform(Replica& r, proto::election::ReadVotes& e);
  void perform(Replica& r, proto::election::AskSuspect& e);
  void perform(Replica& r, proto::election::SendRelease& e);

 private:
  proto::beacon::Now now() { return {loop_.now(), loop_.wall_ms()}; }
  void elect(const model::AssignmentId& id, const proto::election::Input& in);
  void news();
  void record_seen(const model::AssignmentId& id, int32_t version);
  void rung(const std::string& distribution, const coord::Ring& ring);
  bool may_stand(const std::string& distribution, model::Region region, const model::LogToken& vote);
  void serve_beacon(const model::QuorumBeacon& beacon, const rpc::Reply<model::QuorumBeaconReply>& responder);
  void serve_release(const rpc::Call& call);

  io::Loop& loop_;
  store::QuorumLogs& logs_;
  ReplicaSet& replicas_;
  Transport& transport_;
  model::ServerId self_;
  proto::Beacons beacons_;
  coord::Governments governments_;
  ElectionWatches watches_;
  coord::DropFence drop_fence_;
  base::Instant next_news_{};
  uint64_t joined_ = 0, won_ = 0;
};

}  // namespace cantle::partd::quorum
