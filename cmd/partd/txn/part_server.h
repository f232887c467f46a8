// PartServer: serves the requests between a transaction's partitions (lib/common/model/messages/txn_peer_messages.h).
//
// A single request is forwarded or parked like a client's. A batch is not: the sender repeats the parts that this
// server does not lead.
#pragma once

#include <functional>
#include <map>
#include <string_view>

#include "cmd/partd/requests/parked_requests.h"
#include "cmd/partd/txn/participant.h"
#include "cmd/partd/txn/range_checks.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::partd::txn {

constexpr std::string_view kPrepare = kRpc.txn_prepare, kResolve = kRpc.txn_resolve, kRead = kRpc.txn_read,
                           kStatus = kRpc.txn_status;

// The attempts that this server coordinates now and that may hold locks. The function, if set, makes one stop queueing.
using Attempts = std::map<model::AttemptId, std::function<void()>>;

// The routing key that selects the request's partition.
std::string_view first_key(std::string_view method, const model::TxnPartRequest& request);
// Exchanges the fields that differ between the parts of a batch.
void swap_part(model::TxnPartRequest& request, model::TxnPart& part);

class PartServer {
 public:
  PartServer(io::Loop& loop, store::Engine& engine, const QuorumRequests& quorum, ParkedRequests& parked,
             Participant& participant, const Attempts& attempts)
      : loop_(loop),
        engine_(engine),
        quorum_(quorum),
        parked_(parked),
        participant_(participant),
        attempts_(attempts) {}

  void serve(std::string_view method, std::string_view params, const rpc::Responder& responder, bool parked = false);
  // Null unless this server leads a partition with all the request's keys.
  const quorum::Replica* find_led(std::string_view method, const model::TxnPartRequest& request) const;
  // `done` may be called at once, or from inside the write path. `values`: as in Job.
  void run(std::string_view method, const quorum::Replica& led, model::TxnPartRequest request, PartDone done,
           ValueBudget::Hold* values = nullptr);

 private:
  void serve_batch(std::string_view method, model::TxnPartRequest shared, const rpc::Responder& responder);
  base::Result<model::TxnPartReply> status(const quorum::Replica& r, const model::TxnPartRequest& request);
  void yield(std::string_view method, const model::PartitionId& partition, const model::AttemptId& attempt);

  io::Loop& loop_;
  store::Engine& engine_;
  QuorumRequests quorum_;
  ParkedRequests& parked_;
  Participant& participant_;
  const Attempts& attempts_;
  RangeChecks ranges_{loop_, engine_, quorum_, participant_};
};

}  // namespace cantle::partd::txn
