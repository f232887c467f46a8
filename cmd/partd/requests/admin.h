// Admin: answers routing and administrative requests.
#pragma once

#include "cmd/partd/cluster/membership.h"
#include "cmd/partd/requests/parked_requests.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/task.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class Admin {
 public:
  Admin(io::Loop& loop, RunState& run, const Storage& storage, Peers& peers, Membership& membership, MapTracker& maps,
        const Tables& tables, ParkedRequests& parked, PushHost& push, Quorum& quorum)
      : loop_(loop),
        run_(run),
        storage_(storage),
        peers_(peers),
        membership_(membership),
        maps_(maps),
        tables_(tables),
        parked_(parked),
        push_(push),
        quorum_(quorum) {}

  void add_handlers(rpc::Server& server);

 private:
  model::RoutePartition route_of(const model::Partition& p) const;
  bool know(const std::string& table, const rpc::Call& call, const rpc::Responder& responder,
            void (Admin::*serve)(const rpc::Call&, rpc::Responder));
  void serve_route(const rpc::Call& call, rpc::Responder responder);
  void serve_tables(const rpc::Call& call, const rpc::Responder& responder);
  void serve_hash(const rpc::Call& call, rpc::Responder responder);
  void serve_sample(const rpc::Call& call, rpc::Responder responder);
  io::Task<model::SampleReply> sample(model::PartitionId partition, uint32_t points);
  void serve_drop(const model::DropRequest& request, const rpc::Responder& responder);
  void serve_drain(const model::DrainRequest& request, const rpc::Reply<model::DrainReply>& responder);
  void serve_quorum_report(const model::QuorumReportRequest& request,
                           const rpc::Reply<model::QuorumReportReply>& responder);

  io::Loop& loop_;
  RunState& run_;
  const Storage& storage_;
  Peers& peers_;
  Membership& membership_;
  MapTracker& maps_;
  const Tables& tables_;
  ParkedRequests& parked_;
  PushHost& push_;
  Quorum& quorum_;
  io::Tasks tasks_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
