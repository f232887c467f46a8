// PeerCalls: both ends of the requests between a transaction's partitions (lib/model/messages/txn_peer_messages.h).
//
// A call enters this server's own handler, which forwards it to the partition's leader like a client's request.
// If this server may not reach the leader, the call goes through another replica.
#pragma once

#include <functional>
#include <set>
#include <string_view>

#include "cmd/partd/requests/parked_requests.h"
#include "cmd/partd/txn/participant.h"
#include "cmd/partd/txn/range_checks.h"
#include "lib/base/lifetime.h"

namespace cantle::partd::txn {

constexpr base::Duration kPeerCallMost = std::chrono::seconds(2);
constexpr std::string_view kPrepare = "txn.prepare", kResolve = "txn.resolve", kRead = "txn.read",
                           kStatus = "txn.status";

// The attempts that this server coordinates now.
using Attempts = std::set<model::AttemptId>;

class PeerCalls {
 public:
  PeerCalls(io::Loop& loop, store::Engine& engine, const QuorumRequests& quorum, MapTracker& maps,
            ParkedRequests& parked, Participant& participant, const Attempts& attempts)
      : loop_(loop),
        engine_(engine),
        quorum_(quorum),
        maps_(maps),
        parked_(parked),
        participant_(participant),
        attempts_(attempts) {}

  // `done` runs from the loop. no_such_table: the table with that UUID has been dropped.
  void call(std::string_view method, model::TxnPartRequest request, base::Duration timeout, PartDone done);
  // Sends one txn.resolve to each partition that has some of the locks. `done` gets those that were not confirmed.
  void resolve(const model::AttemptId& attempt, const std::vector<model::TxnKey>& locks, bool commit,
               std::function<void(std::vector<model::TxnKey>)> done);
  void serve(std::string_view method, std::string_view params, const rpc::Responder& responder, bool parked = false);

 private:
  void check_dropped(const model::TxnPartRequest& request, PartDone done);
  void serve_status(const quorum::Replica& r, const model::TxnPartRequest& request, const rpc::Responder& responder);

  io::Loop& loop_;
  store::Engine& engine_;
  QuorumRequests quorum_;
  MapTracker& maps_;
  ParkedRequests& parked_;
  Participant& participant_;
  const Attempts& attempts_;
  RangeChecks ranges_{loop_, engine_, quorum_};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::txn
