// Coordinators: serves `txn` and `txn.add`. It routes each request to the leader of its home partition, and there runs
// attempts (cmd/partd/txn/logic/coordinator.h) until one gives an answer or the deadline passes.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "cmd/partd/txn/logic/coordinator.h"
#include "cmd/partd/txn/resolver.h"
#include "cmd/partd/txn/uploads.h"
#include "lib/client/txn/logic/seen_positions.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/timers.h"

namespace cantle::partd::txn {

constexpr size_t kTxnsMax = 16384;  // in progress on a server
// Of those, reads that reserve keys. They must fill neither the write window of FairQueue nor the calls of an
// rpc::Peer, because the commits that they wait for need both.
constexpr size_t kReservingReadsMax = 3072;
constexpr size_t kTxnsBytesMax = size_t{128} << 20;

// Fails if a large transaction may not make the table larger.
using GrowthCheck = std::function<base::Status(const std::string& table, bool drains)>;

struct CoordinatorParts {
  io::Loop& loop;
  const Tables& tables;
  ParkedRequests& parked;
  QuorumRequests quorum;
  Participant& participant;
  PeerCalls& calls;
  Resolver& resolver;
  Attempts& attempts;
  GrowthCheck check_growth{};  // optional
  size_t upload_bytes = kUploadsBytesMax;
  size_t lock_bytes = model::kLargeTxnLockBytesMax;  // of one large transaction
};

class Coordinators {
 public:
  explicit Coordinators(CoordinatorParts parts) : parts_(std::move(parts)), timers_(parts_.loop) {}

  // `waited`: how many of the operations have already waited for their table's map.
  void serve(std::string_view params, const rpc::Responder& responder, size_t waited = 0) {
    receive(params, responder, waited, false);
  }
  void serve_piece(std::string_view params, const rpc::Responder& responder) { receive(params, responder, 0, true); }
  void tick();
  void report(model::StatusReply& reply) const;

 private:
  struct Request;
  struct Attempt;
  using RequestPtr = std::shared_ptr<Request>;
  using AttemptPtr = std::shared_ptr<Attempt>;
  void receive(std::string_view params, const rpc::Responder& responder, size_t waited, bool is_piece);
  // These two answer or forward the request if they return null.
  std::shared_ptr<Upload> add_piece(model::TxnRequest& txn, std::string_view params, const rpc::Responder& responder);
  const quorum::Replica* route_to_home(model::TxnRequest& txn, std::string_view params,
                                       const rpc::Responder& responder);
  base::Status check_growth(const Upload& upload, bool drains) const;
  bool waits_for_map(const model::TxnRequest& request, std::string_view params, const rpc::Responder& responder,
                     size_t waited);
  base::Status bind_tables(model::TxnRequest& request) const;
  base::Result<std::vector<std::vector<uint32_t>>> divide(const model::TxnRequest& request) const;
  void begin_attempt(const RequestPtr& request);
  void perform(const AttemptPtr& attempt, proto::txn::Next next);
  model::AttemptId next_attempt(base::WallMs started_ms);
  void send(const AttemptPtr& attempt, const std::vector<proto::txn::Send>& sends);
  void send_chunks(const AttemptPtr& attempt, const proto::txn::Send& step);
  void release_locks(const Attempt& attempt, std::vector<model::TxnKey> locks);
  void run_at_home(const AttemptPtr& attempt, const proto::txn::Send& step);
  void stop_queueing(Attempt& attempt);
  void release_reservation(const Attempt& attempt, const proto::txn::Next& ended);
  void renew_reservation(const model::TxnRequest& txn, Upload& upload);
  void tell_all_partitions(const Upload& upload, const model::TxnPartRequest& common);
  void answer_when_resolved(const RequestPtr& request, const model::AttemptId& attempt, model::TxnReply reply);
  bool upload_exhausts_memory() const;
  void retry(const RequestPtr& request, const base::Error& reason);
  void answer(const Request& request, const base::Result<model::TxnReply>& reply);

  CoordinatorParts parts_;
  coord::LoopTimers timers_;
  Uploads uploads_{parts_.upload_bytes, parts_.lock_bytes};
  base::Instant competing_until_{};  // until then, the memory in use may include several uploads
  proto::txn::SeenPositions seen_;
  struct Load {
    size_t requests = 0, bytes = 0, reserving = 0;
  };
  std::shared_ptr<Load> load_ = std::make_shared<Load>();  // a request can outlive this object
  model::AttemptId last_attempt_;
  base::WallMs last_started_ms_ = 0;
  uint64_t committed_ = 0, failed_checks_ = 0, conflicts_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::txn
