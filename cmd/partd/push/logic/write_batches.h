// WriteBatches: collects client writes into log blocks, appends and sends them, and replies to each write when it
// reaches its consistency level or its deadline.
//
// Invariants
//   * A batch goes from Open to Appending to Durable or Failed; or straight to Failed if its replica is removed.
//   * Only a Durable batch replies ok.
//   * Forget is emitted once, when no request waits. The batch stays until its append and sends are answered.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "cmd/partd/push/logic/ack_tally.h"
#include "cmd/partd/push/logic/map_reporter.h"
#include "cmd/partd/push/logic/peers.h"
#include "cmd/partd/push/logic/write_gate.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::push {

constexpr size_t kRequestsInBatchMax = 16384;
constexpr base::Duration kResendSoon = std::chrono::milliseconds(5);
constexpr base::Duration kClockAnswerWithin = std::chrono::seconds(1);  // slower answers are poor clock samples

class WriteBatches {
 public:
  WriteBatches(const Context& ctx, const WriteGate& gate, Stamper& stamper, Peers& peers, Replicas& replicas,
               MapReporter& reporter)
      : ctx_(ctx), gate_(gate), stamper_(stamper), peers_(peers), replicas_(replicas), reporter_(reporter) {}

  void write(Table& t, const model::Partition& p, Replica& r, const WriteAsked& in);
  void flush();
  void flush(const Table& t);
  void on(const Appended& in);
  void on(const SendAnswered& in);
  void tick();
  void resend_all();
  void peer_restarted(const ServerId& server);
  void recount(const Table& t);  // after a map was installed
  void drop_table(const Table& t);

  bool uses(const Table& t) const;
  bool uses_split_parent() const;
  size_t batches() const { return batches_.size(); }
  size_t requests() const { return requests_; }
  size_t bytes() const { return bytes_; }

 private:
  struct Open {};
  struct Appending {
    TxnSeq pin;
  };
  struct Durable {
    model::LogPoint end;
  };
  struct Failed {};
  struct Waiting {
    RequestId request;
    model::Level level;
    base::Instant deadline;
    model::Version version;
    uint32_t last;  // position of its last record in the batch, from 1
  };
  struct Batch {
    Batch(BatchId batch, Table& t, const std::shared_ptr<const Plan>& plan) : id(batch), table(t), tally(plan) {}
    bool open() const { return std::holds_alternative<Open>(stage); }
    bool replicating() const { return !open() && !waiting.empty(); }
    const Durable* durable() const { return std::get_if<Durable>(&stage); }

    BatchId id;
    Table& table;
    AckTally tally;
    std::variant<Open, Appending, Durable, Failed> stage;
    PartitionId log;
    AssignmentId replica;
    Side side = Side::whole;
    model::AttemptId split;          // that `side` refers to
    std::vector<PartitionId> scope;  // the partitions that cover its keys
    bool stamped_here = true, has_payload = true;
    uint32_t count = 0;
    size_t bytes = 0;
    model::Version oldest, newest;
    std::vector<Waiting> waiting;
    base::Instant first_deadline, sent_at, resend_at;
    base::Backoff backoff{kResendEvery, kResendMost};
    std::string refusal;  // why a read-only replica did not store it
  };

  std::optional<base::Error> rejection(const WriteAsked& in, const Plan& plan) const;
  void reply_late(const WriteAsked& in) const;
  void add(Batch& b, const WriteAsked& in);
  void close(Batch& b);
  void send_missing(Batch& b);
  void appended(Batch& b, const model::LogPoint& end);
  void append_failed(Batch& b, base::Error error);
  void reply_reached(Batch& b);
  void reply_unknown(const Waiting& w, std::string why);
  void give_up(Batch& b, const std::string& why);
  void expire(Batch& b);
  void release(Batch& b);  // may destroy it
  void replan(Batch& b);
  static bool find_scopes(const Batch& b, const PartitionId& id, std::vector<Scope>& scopes);

  const Context& ctx_;
  const WriteGate& gate_;
  Stamper& stamper_;
  Peers& peers_;
  Replicas& replicas_;
  MapReporter& reporter_;
  BatchId last_id_ = 0;
  std::map<BatchId, Batch> batches_;
  std::vector<BatchId> opened_;  // since the last flush()
  size_t payloads_ = 0, bytes_ = 0, requests_ = 0;
};

}  // namespace cantle::proto::push
