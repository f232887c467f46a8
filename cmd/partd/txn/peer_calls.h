// PeerCalls: sends a transaction's requests to the leaders of its partitions.
//
// A request for a partition that this server leads is not encoded. The requests of one step for the same table and
// leader share a message. If the leader is unknown or unreachable, a request goes through another replica, or waits for
// a leader like a client's request.
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "cmd/partd/txn/part_server.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd::txn {

constexpr base::Duration kPeerCallMost = std::chrono::seconds(2);

struct PartCall {
  model::TxnPartRequest request;
  PartDone done{};  // optional; runs from the loop. no_such_table: the table with that UUID has been dropped
  ValueBudget::Hold* values = nullptr;  // as in Job
};

class PeerCalls {
 public:
  PeerCalls(io::Loop& loop, const QuorumRequests& quorum, MapTracker& maps, PartServer& server)
      : loop_(loop), quorum_(quorum), maps_(maps), server_(server) {}

  // `method` is one of the constants. The requests may differ only in their tables and the fields of model::TxnPart.
  void call_all(std::string_view method, std::vector<PartCall> parts, base::Duration timeout);
  void call(std::string_view method, model::TxnPartRequest request, base::Duration timeout, PartDone done);
  // Sends txn.resolve to each partition that has some of the locks. `done` gets those that were not confirmed.
  // Spans are resolved in order, a few at a time.
  void resolve(const model::AttemptId& attempt, std::vector<model::TxnKey> locks, bool commit,
               std::function<void(std::vector<model::TxnKey>)> done);
  // Makes the attempt that holds the lock stop queueing. May be called from inside the write path.
  void ask_to_yield(const model::TxnEntry& lock);

 private:
  struct Call;
  using CallPtr = std::shared_ptr<Call>;
  struct Batch;
  struct SpanRound;
  void resolve_spans(const std::shared_ptr<SpanRound>& round);
  void resolve_span(const std::shared_ptr<SpanRound>& round, model::TxnKey span, const model::PartitionId& partition,
                    bool is_retry);
  void retry_guard(const std::shared_ptr<SpanRound>& round);
  // Starts the call, or adds it to one of `batches` if that is not null.
  void route(const CallPtr& pending, std::vector<Batch>* batches);
  void send_batch(Batch batch);
  void batch_replied(const std::vector<CallPtr>& calls, const base::Result<std::string_view>& bytes);
  std::function<void(base::Result<std::string_view>)> decoder_for(const CallPtr& pending);
  void received(const CallPtr& pending, base::Result<model::TxnPartReply> reply);
  void finish(const CallPtr& pending, base::Result<model::TxnPartReply> reply);
  void check_dropped(const model::TxnPartRequest& request, PartDone done);

  io::Loop& loop_;
  QuorumRequests quorum_;
  MapTracker& maps_;
  PartServer& server_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::txn
