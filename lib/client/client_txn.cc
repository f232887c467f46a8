// Client::txn: sends a transaction to the leader of its first key, which coordinates it.
//
// Where possible, reads go through DirectReads instead, and plain writes to one partition are sent as a batch. If the
// batch is refused or its outcome is unknown, the next attempt is a transaction with the same sequence number, which
// the partition or its successors recognize.

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/numbered_flow.h"
#include "lib/client/refusals.h"
#include "lib/client/reserved_access.h"
#include "lib/client/txn/direct_reads.h"
#include "lib/client/txn/logic/contention.h"
#include "lib/client/txn/logic/piece_plan.h"
#include "lib/client/txn/logic/txn_batch.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/series.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

namespace {

// The parameters of `batch`, without copies of the keys and values.
struct TxnBatchRequest {
  struct Op {
    static constexpr bool kOmitDefaults = true;
    model::Op op = model::Op::put;
    std::string_view key{}, value{};
    std::optional<uint64_t> expires_ms{};
    CANTLE_FIELDS(op, key, value, expires_ms)
  };
  uint32_t transaction = 1;  // model::kTxnBatchField; first, so that the server finds it quickly
  std::string_view table{};
  std::optional<model::TableUuid> table_uuid{};
  model::TxnSeq txnseq{};
  bool hop = false;
  uint32_t deadline_ms = 0;
  std::optional<uint64_t> client{}, series{}, series_low{}, age_ms{}, ttl_ms{};
  std::vector<Op> ops{};
  CANTLE_FIELDS(transaction, table, table_uuid, txnseq, hop, deadline_ms, client, series, series_low, age_ms, ttl_ms,
                ops)
};

}  // namespace

class TxnFlow : public NumberedFlow {
 public:
  TxnFlow(Client& client, std::vector<model::TxnOp> ops, const TxnOptions& options, Done<model::TxnReply> done)
      : NumberedFlow(client, model::txn_home(ops).table, options.timeout, options.sequence),
        returned_ops_(options.returned_ops),
        done_(std::move(done)) {
    request_.ops = std::move(ops);
    request_.hop = false;
    request_.reservation = options.reservation;
    for (const auto& op : request_.ops) {
      if (begins_table(op)) {
        const auto [table, added] = dimensions_.try_emplace(op.table);
        if (const auto given = options.dimensions.find(op.table); added && given != options.dimensions.end())
          table->second = given->second;
      }
      writes_ = writes_ || model::is_write(op.op);
      gets_ += op.op == model::TxnOpKind::get;
      increments_ += op.op == model::TxnOpKind::incr;
    }
    if (options.partial) request_.partial = true;
    if (options.drain) request_.drain = true;
    if (options.renew) request_.renew = true;
    if (options.fail_fast) {
      request_.fail_fast = true;
      attempts_.fail_fast(writes_);
    }
    may_batch_ = writes_ && !options.reservation && !options.partial && !options.drain;
    writes_ ? attempts_.repeatable() : attempts_.read_only();
    // An attempt that times out wastes its work, and the next one waits for its locks.
    extend_attempts(kTimePerOperation * static_cast<int64_t>(request_.ops.size()));
  }

 protected:
  static constexpr base::Duration kTimePerOperation = std::chrono::microseconds(750);

  // False if the previous operation has the same table.
  bool begins_table(const model::TxnOp& op) const { return &op == request_.ops.data() || op.table != (&op - 1)->table; }

  const model::Partition* locate(const model::Metadata& map) override {
    for (auto& [table, dimensions] : dimensions_) {
      const auto other = client_.map_in_hand(table);
      if (!other) {
        if (client_.loop().now() < attempts_.deadline())
          wait_for_map(table);
        else
          give_up({base::Code::unavailable, "timed out waiting for the partition map of table " + table});
        return nullptr;
      }
      if (const auto usable = check_table(table, *other, dimensions); !usable) {
        give_up(usable.error());
        return nullptr;
      }
    }
    if (const auto bound = bind_tables(); !bound) {
      give_up(bound.error());
      return nullptr;
    }
    const auto* partition = map.find(model::txn_routing_key(map, model::txn_home(request_.ops)));
    if (!partition) give_up({base::Code::corrupt, "the map has no partition for the key"});
    batch_.reset();
    if (partition && may_batch_ && !attempts_.maybe_happened()) batch_ = as_batch(request_.ops, map, *partition);
    return partition;
  }

  // One wrong UUID fails the whole request, so it need not be repeated.
  virtual base::Status bind_tables() {
    const auto& home = model::txn_home(request_.ops);
    for (auto& op : request_.ops) {
      op.table_uuid.reset();
      if (&op == &home || begins_table(op)) op.table_uuid = client_.map_in_hand(op.table)->table;
    }
    return base::ok();
  }

  base::Status check_table(const std::string& table, const model::Metadata& map,
                           std::optional<size_t>& dimensions) const {
    if (map.replication != model::Replication::quorum)
      return base::fail(push_table_error("transactions require quorum tables", table));
    const size_t current = model::dimensions(map.keyspace);
    if (!dimensions) dimensions = current;
    if (dimensions == current) return base::ok();
    const std::string keyspace(to_string(map.keyspace));
    if (sent_once_)
      return base::fail(base::Code::conflict, "table " + table + " was created again with keyspace " + keyspace +
                                                  "; check the keys and retry");
    return base::fail(base::Code::invalid,
                      "table " + table + " has keyspace " + keyspace + ", so its keys " +
                          (current == 0 ? "take no point" : "need a point of dimension " + std::to_string(current)));
  }

  uint64_t spread() const override { return base::hash128(model::txn_home(request_.ops).key).low; }
  // A server either guards a transaction's reads and writes, or neither.
  bool needs_redis_guard() const override {
    return std::ranges::any_of(request_.ops, [](const model::TxnOp& op) {
      return model::is_write(op.op) && !model::check_redis_write(op.key, op.value, op.op != model::TxnOpKind::del);
    });
  }
  StartGate::Ranges written_ranges(const model::Partition&) const override {
    StartGate::Ranges ranges;
    std::set<const model::Partition*> seen;
    for (const auto& op : request_.ops) {
      if (!model::is_write(op.op)) continue;
      const auto map = client_.map_in_hand(op.table);  // locate() has just found it
      const auto* partition = map->find(model::txn_routing_key(*map, op));
      if (partition != nullptr && seen.insert(partition).second) ranges.push_back({op.table, partition->interval});
    }
    return ranges;
  }
  bool is_transaction() const override { return true; }
  std::string_view method() const override { return batch_ ? kRpc.batch.name() : kRpc.txn.name(); }
  std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) override {
    sent_once_ = true;
    if (batch_) return encode_batch(*batch_, txnseq, deadline_ms);
    request_.txnseq = txnseq;
    request_.deadline_ms = deadline_ms;
    if (request_.reservation) update_age(request_.reservation, client_.loop().wall_ms());
    if (writes_) add_number(request_);
    return encode_numbered(request_);
  }
  std::string encode_batch(const TxnBatch& batch, model::TxnSeq txnseq, uint32_t deadline_ms) {
    TxnBatchRequest request{.table = table_,
                            .table_uuid = request_.ops.front().table_uuid,
                            .txnseq = txnseq,
                            .deadline_ms = deadline_ms,
                            .ttl_ms = batch.ttl_ms};
    request.ops.reserve(request_.ops.size());
    for (const auto& op : request_.ops)
      request.ops.push_back(
          {op.op == model::TxnOpKind::put ? model::Op::put : model::Op::del, op.key, op.value, batch.expires_ms(op)});
    add_number(request);
    ++client_.counts_.txn_batches;
    return encode_numbered(request);
  }
  void refresh_maps() override {
    for (const auto& [table, dimensions] : dimensions_) client_.refresh_in_background(table);
  }

  base::Status succeeded(std::string_view result) override {
    auto reply = batch_ ? decode_batch_reply(result) : wire::decode<model::TxnReply>(result);
    if (!reply) return base::fail(base::Code::outcome_unknown, "unreadable reply: " + reply.error().text);
    return replied(std::move(*reply));
  }

  base::Result<model::TxnReply> decode_batch_reply(std::string_view result) {
    TRY_ASSIGN(const auto written, wire::decode<model::WriteReply>(result));
    saw_lsn(written.lsn.value);
    return model::TxnReply{.committed = true, .repeat = written.repeat};
  }

  virtual base::Status replied(model::TxnReply&& reply) {
    if ((reply.committed && !writes_ && reply.values.size() != gets_) ||
        reply.failed.value_or(0) >= request_.ops.size())
      return base::fail(base::Code::outcome_unknown, "the reply does not match the transaction's operations");
    if (reply.committed) complete_results(reply);
    for (const auto& value : reply.values) client_.saw(value.version);
    // The position of a batch covers its writes. A repeat may be that of a transaction across partitions.
    if (!batch_ || reply.repeat) open_session_gaps();
    end_number();
    if (returned_ops_) *returned_ops_ = std::move(request_.ops);
    done_(std::move(reply));
    return base::ok();
  }

  // The reply to a repeated transaction may lack its results.
  void complete_results(model::TxnReply& reply) const {
    reply.results_lost.reset();
    if (reply.values.size() != gets_ || (reply.results ? reply.results->size() : 0) != increments_) {
      reply.results_lost = true;
      reply.results.reset();
      reply.values.clear();
    }
  }

  void failed(const base::Error& error) override {
    // A coordinator waits for locks, and its errors name the operation.
    if (std::exchange(batch_, std::nullopt) &&
        (error.code == base::Code::conflict || error.code == base::Code::invalid) && std::exchange(may_batch_, false))
      return start_over();
    end_number();
    auto reported = error;
    if (error.code == base::Code::outcome_unknown && !writes_) reported.code = base::Code::unavailable;
    report(std::move(reported));
  }

  void report(base::Error error) {
    // The detail of an operation's error is its index.
    if (const auto at = static_cast<size_t>(model::parse_number(error.detail).value_or(-1)); at < request_.ops.size())
      error = with_refused_key(std::move(error), request_.ops[at].key);
    done_(base::fail(std::move(error)));
  }

  void open_session_gaps() {
    auto* table = &client_.tables_[request_.ops.front().table];
    std::vector<const model::Partition*> opened;  // in `table`, sorted
    for (const auto& op : request_.ops) {
      if (dimensions_.size() > 1 && begins_table(op)) {
        table = &client_.tables_[op.table];
        opened.clear();
      }
      if (!table->map || opened.size() == table->map->partitions.size()) continue;
      const auto* partition = table->map->find(model::txn_routing_key(*table->map, op));
      const auto at = std::ranges::lower_bound(opened, partition);
      if (partition == nullptr || (at != opened.end() && *at == partition)) continue;
      opened.insert(at, partition);
      table->gaps.open(partition->id);
    }
  }

  model::TxnRequest request_;
  std::map<std::string, std::optional<size_t>> dimensions_;  // for every table of the transaction
  bool writes_ = false, sent_once_ = false, may_batch_ = false;
  std::optional<TxnBatch> batch_;  // if the current attempt is one
  size_t gets_ = 0, increments_ = 0;
  std::shared_ptr<std::vector<model::TxnOp>> returned_ops_;
  Done<model::TxnReply> done_;
};

namespace {

// Sends one piece at a time, as the server asks for them.
class LargeTxnFlow final : public TxnFlow {
 public:
  LargeTxnFlow(Client& client, std::vector<model::TxnOp> ops, const TxnOptions& options, Done<model::TxnReply> done)
      : TxnFlow(client, std::move(ops), options, std::move(done)),
        piece_ops_(options.piece_ops != 0 ? options.piece_ops : PiecePlan::kPieceOps) {
    constexpr size_t kBytesPerMs = 1000;
    may_batch_ = false;
    size_t bytes = 0;
    for (const auto& op : request_.ops) bytes += op.value.size();
    extend_attempts(std::chrono::milliseconds(bytes / kBytesPerMs));
  }

 private:
  std::string_view method() const override { return model::kTxnAdd; }
  bool has_effect() const override { return request_.piece->index + 1 == request_.piece->count; }

  base::Status bind_tables() override {
    PiecePlan::Maps maps;
    for (const auto& [table, dimensions] : dimensions_) maps[table] = client_.map_in_hand(table);
    if (plan_ && plan_->fits(maps)) return base::ok();
    TRY_ASSIGN(plan_, PiecePlan::make(request_.ops, std::move(maps), piece_ops_));
    request_.piece = {model::AttemptId::draw(client_.loop().random()), 0, plan_->count()};
    client_.loop().refresh_now();
    return base::ok();
  }

  std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) override {
    auto all = std::exchange(request_.ops, plan_->piece(request_.ops, request_.piece->index));
    auto bytes = TxnFlow::encode(txnseq, deadline_ms);
    request_.ops = std::move(all);
    return bytes;
  }

  base::Status replied(model::TxnReply&& reply) override {
    if (!reply.next_piece) {
      plan_->restore_order(request_.ops, reply);
      return TxnFlow::replied(std::move(reply));
    }
    if (*reply.next_piece >= plan_->count())
      return base::fail(base::Code::malformed, "the server asked for a piece that the transaction does not have");
    if (client_.loop().now() >= attempts_.deadline())
      return base::fail(base::Code::unavailable, "timed out sending the transaction; raise the timeout or divide it");
    request_.piece->index = *reply.next_piece;
    find_map();
    return base::ok();
  }

  void failed(const base::Error& error) override {
    end_number();
    auto reported = error;
    if (plan_) plan_->restore_order(reported);
    report(std::move(reported));
  }

  const size_t piece_ops_;
  std::optional<PiecePlan> plan_;
};

}  // namespace

void coordinate_txn(Client& client, std::vector<model::TxnOp> ops, const TxnOptions& options,
                    Done<model::TxnReply> done) {
  std::make_shared<TxnFlow>(client, std::move(ops), options, std::move(done))->begin();
}

void Client::txn(std::vector<model::TxnOp> ops, const TxnOptions& options, Done<model::TxnReply> done) {
  auto valid = model::check_txn(ops);
  const bool exceeds =
      valid ? options.piece_ops != 0 && ops.size() > options.piece_ops : valid.error().code == base::Code::too_large;
  const bool large = exceeds && std::ranges::any_of(ops, model::is_write, &model::TxnOp::op);
  if (large) valid = model::check_large_txn(ops);
  if (!valid) return loop_.defer([done = std::move(done), error = valid.error()] { done(base::fail(error)); });
  for (const auto& op : ops)
    if (model::is_write(op.op) && op.op != model::TxnOpKind::del && refuse_reserved(*this, op.key, done)) return;
  if (!direct_reads_) direct_reads_ = std::make_shared<DirectReads>(*this);
  if (direct_reads_->accepts(ops, options)) return direct_reads_->read(std::move(ops), options, std::move(done));
  if (!large) return coordinate_txn(*this, std::move(ops), options, std::move(done));
  auto longer = options;
  if (options.timeout.count() == 0 || options.timeout_is_default)
    longer.timeout = std::max({options.timeout, default_timeout(), model::kLargeTxnTimeout});
  std::make_shared<LargeTxnFlow>(*this, std::move(ops), longer, std::move(done))->begin();
}

}  // namespace cantle::client
