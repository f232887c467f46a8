// The writes of Client: one operation is a put or a delete, several are a batch, and a batch that may be divided
// goes in parts where a split has drawn a border through it.

#include <map>

#include "lib/common/base/bytes.h"
#include "lib/client/marker.h"
#include "lib/client/push/push_flow.h"
#include "lib/client/refusals.h"
#include "lib/client/reserved_access.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::client {

using base::Code;

namespace {

// A request encoded without its level, so that the server applies the table's current write_level even if this
// client's cached map is older.
template <class Request>
struct WithoutLevel : Request {
  template <class Visitor>
  void each_field(Visitor&& visitor) const {
    Request::each_field([&]<class Field>(const char* name, const Field& field) {
      if constexpr (!std::is_same_v<Field, model::Level>) visitor(name, field);
    });
  }
};

struct FencedBatch : model::BatchRequest {
  uint64_t writer = 0;
  template <class Visitor>
  void each_field(Visitor&& visitor) const {
    model::BatchRequest::each_field(visitor);
    visitor("writer", writer);
  }
};

class BatchFlow final : public PushFlow {
 public:
  BatchFlow(Client& client, const std::string& table, std::vector<model::BatchOp> ops, const WriteOptions& options,
            Done<model::WriteReply> done)
      : PushFlow(client, table, options.timeout, std::move(done), options.sequence, options.dimensions),
        options_(options),
        ops_(std::move(ops)) {}

  uint64_t writer = 0;  // a closed fence

 private:
  // The parts of a divided batch: the last one to end answers for all.
  struct Join {
    size_t left = 0;
    base::Result<model::WriteReply> result = model::WriteReply{};
    Done<model::WriteReply> done;
    std::vector<model::Version> versions;
    // `positions`: of the part's operations in the whole batch.
    void ended(const std::vector<size_t>& positions, base::Result<model::WriteReply> part) {
      for (size_t i = 0; part && i < positions.size(); i++) versions[positions[i]] = (*part->versions)[i];
      if (!part || result) result = std::move(part);
      if (--left > 0) return;
      if (result) result->versions = std::move(versions);
      done(std::move(result));
    }
  };
  struct Part {
    std::vector<model::BatchOp> ops;
    std::vector<size_t> positions;
  };

  // Only the reply to a batch on a quorum table lists the versions. In other writes, all records have the same one.
  void finish(model::WriteReply& reply) const override {
    if (reply.versions && reply.versions->size() == ops_.size()) return;
    reply.versions = std::vector(ops_.size(), reply.version);
  }

  const model::Partition* locate(const model::Metadata& map) override {
    if (!use_table(map)) return nullptr;
    if (options_.sequence && map.replication != model::Replication::quorum) {
      give_up(push_table_error("sequence numbers require a quorum table", table_));
      return nullptr;
    }
    if (!may_send(map)) return nullptr;
    const auto* partition = model::find_by_key(map, ops_.front().key);
    if (!partition) {
      give_up({Code::corrupt, "the map has no partition for the key"});
      return nullptr;
    }
    if (ops_.size() == 1) return partition;
    const auto& mapping = model::key_mapping(map);
    for (const auto& op : ops_) {
      if (partition->interval.contains(mapping.routing_key(op.key))) continue;
      if (options_.sequence)
        give_up({Code::conflict,
                 "a batch with a sequence number must stay within one partition; if it was sent before a split, it "
                 "may have been applied: read its keys, then send one batch per partition"});
      else if (has_drawn_number() && attempts_.maybe_happened() && writer == 0)
        resolve_earlier_attempt();
      else if (options_.may_divide)
        divide(map);
      else
        give_up(
            {Code::invalid, "a batch must stay within one partition; keys " + base::escape(ops_.front().key) + " and " +
                                base::escape(op.key) +
                                " are in different partitions (partc batch --per-partition sends one batch to each)"});
      return nullptr;
    }
    return partition;
  }

  // No partition accepts the whole batch any more, but each child has inherited its result, if there is one. A cas that
  // cannot succeed, sent with the batch's sequence number, returns that result or records that there will be none.
  // A closed table would refuse the cas; it has a single writer, so a repeated batch overwrites no other write there.
  void resolve_earlier_attempt() {
    model::CasRequest numbered;
    add_number(numbered);
    const model::Expect impossible{.version = model::quorum_version(model::Epoch{1}, model::Lsn{UINT64_MAX}), .value = {}};
    const UpdateOptions probe{.timeout = time_left(),
                              .sequence = Sequence{*numbered.client, *numbered.series, *numbered.age_ms},
                              .dimensions = dimensions_};
    client_.cas(table_, ops_.front().key, impossible, std::nullopt, probe,
                keep_alive([this](base::Result<model::WriteReply> reply) {
                  if (reply) {
                    saw_lsn(reply->lsn.value);
                    reply->expires_ms.reset();
                    finish(*reply);
                    return hand_over()(std::move(reply));
                  }
                  if (reply.error().code != Code::condition_failed) return give_up(reply.error());
                  end_number();
                  attempts_ = Attempts({.deadline = time_left(), .repeat_unknown = false}, client_.loop().now());
                  wait_for_map(table_);
                }));
  }
  base::Duration time_left() const {
    return std::max<base::Duration>(attempts_.deadline() - client_.loop().now(), std::chrono::milliseconds(1));
  }

  // Each part goes on with the attempts so far: its deadline, what is known of its outcome, its version. Not with the
  // number: after a merge, two parts with one number would be one write.
  void divide(const model::Metadata& map) {
    if (!may_be_new_writes())
      return give_up(
          {Code::invalid, "a batch must stay within one partition, but its partition was split during the request"});
    std::map<std::string_view, Part> parts;  // by first key
    for (size_t i = 0; i < ops_.size(); i++) {
      auto& part = parts[model::find_by_key(map, ops_[i].key)->interval.begin];
      part.ops.push_back(std::move(ops_[i]));
      part.positions.push_back(i);
    }
    auto join = std::make_shared<Join>();
    join->versions.resize(ops_.size());
    join->left = parts.size();
    join->done = keep_alive([this, done = hand_over()](base::Result<model::WriteReply> result) {
      leave_queue();
      done(std::move(result));
    });
    const RetryScope scope(retry_check_);
    for (auto& [partition, some] : parts) {
      auto part = std::make_shared<BatchFlow>(
          client_, table_, std::move(some.ops), options_,
          [join, positions = std::move(some.positions)](base::Result<model::WriteReply> result) {
            join->ended(positions, std::move(result));
          });
      part->dimensions_ = dimensions_;
      part->writer = writer;
      part->attempts_ = attempts_;
      part->continue_from(*this);
      part->begin();
    }
  }

  uint64_t spread() const override { return base::hash128(ops_.front().key).low; }
  KeyHashes key_hashes() const override {
    KeyHashes hashes;
    hashes.reserve(ops_.size());
    for (const auto& op : ops_) hashes.push_back(base::hash128(op.key).low);
    return hashes;
  }
  bool needs_batch() const { return ops_.size() > 1 || ops_.front().expires_ms || writer != 0; }
  std::string_view method() const override {
    if (writer != 0) return kRpc.batch_fenced;
    if (needs_batch()) return kRpc.batch;
    if (ops_.front().op != model::Op::put) return kRpc.del;
    return kRpc.put;
  }

  template <class Request>
  std::string fill(Request request, model::TxnSeq txnseq, uint32_t deadline_ms) {
    if (options_.level == model::Level::unspecified)
      return complete_with_version(WithoutLevel<Request>{std::move(request)}, txnseq, deadline_ms);
    request.level = options_.level;
    return complete_with_version(std::move(request), txnseq, deadline_ms);
  }
  std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) override {
    auto& first = ops_.front();
    if (needs_batch()) {
      model::BatchRequest request;
      request.ops = ops_;
      request.ttl_ms = options_.ttl_ms;
      if (writer != 0) return fill(FencedBatch{std::move(request), writer}, txnseq, deadline_ms);
      return fill(std::move(request), txnseq, deadline_ms);
    }
    if (first.op == model::Op::put) {
      model::PutRequest request;
      request.key = first.key;
      request.value = first.value;
      request.ttl_ms = options_.ttl_ms;
      return fill(std::move(request), txnseq, deadline_ms);
    }
    model::DeleteRequest request;
    request.key = first.key;
    return fill(std::move(request), txnseq, deadline_ms);
  }

  const WriteOptions options_;
  std::vector<model::BatchOp> ops_;
};

}  // namespace

void Client::batch(const std::string& table, std::vector<model::BatchOp> ops, const WriteOptions& options,
                   Done<model::WriteReply> done) {
  if (ops.empty())
    return loop_.defer([done = std::move(done)] { done(base::fail(Code::invalid, "the batch is empty")); });
  if (options.keep_ttl)
    return loop_.defer(
        [done = std::move(done)] { done(base::fail(Code::invalid, "only a put or a cas can keep a TTL")); });
  for (const auto& op : ops)
    if (op.value.size() > model::kValueMax)
      return loop_.defer([done = std::move(done), error = large_value_error(op.value)] { done(base::fail(error)); });
  for (const auto& op : ops)
    if (op.op == model::Op::put && refuse_reserved(*this, op.key, done)) return;
  std::make_shared<BatchFlow>(*this, table, std::move(ops), options, std::move(done))->begin();
}

void fenced_batch(Client& client, const std::string& table, uint64_t fence, std::vector<model::BatchOp> ops,
                  const WriteOptions& options, Done<model::WriteReply> done) {
  const auto flow = std::make_shared<BatchFlow>(client, table, std::move(ops), options, std::move(done));
  flow->writer = fence;
  flow->begin();
}

void Client::put(const std::string& table, std::string key, std::string value, const WriteOptions& options,
                 Done<model::WriteReply> done) {
  if (options.keep_ttl && options.level == model::Level::all)
    return loop_.defer([done = std::move(done)] {
      done(base::fail(Code::invalid, "keeping a TTL requires a quorum table, which does not support level all"));
    });
  if (options.keep_ttl)
    return cas(table, std::move(key), {}, std::move(value),
               {options.timeout, options.sequence, options.ttl_ms, true, options.dimensions}, std::move(done));
  std::vector<model::BatchOp> ops;  // an initializer list would copy the value
  ops.push_back({.op = model::Op::put, .key = std::move(key), .value = std::move(value)});
  batch(table, std::move(ops), options, std::move(done));
}

void Client::remove(const std::string& table, std::string key, const WriteOptions& options,
                    Done<model::WriteReply> done) {
  batch(table, {{.op = model::Op::del, .key = std::move(key), .value = {}}}, options, std::move(done));
}

}  // namespace cantle::client
