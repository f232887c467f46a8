// cas, touch, append and incr of Client: writes that depend on what is there. Quorum tables only.

#include "lib/common/base/bytes.h"
#include "lib/client/refusals.h"
#include "lib/client/reserved_access.h"
#include "lib/client/write_flow.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::client {

using base::Code;

namespace {

template <class Request>
class UpdateFlow final : public WriteFlow {
 public:
  UpdateFlow(Client& client, const std::string& table, std::string_view method, Request request,
             const UpdateOptions& options, Done<model::WriteReply> done)
      : WriteFlow(client, table, options.timeout, std::move(done), options.sequence, options.dimensions),
        method_(method),
        request_(std::move(request)) {
    request_.ttl_ms = options.ttl_ms;
  }

 private:
  static constexpr bool kIsUpdate = std::is_same_v<Request, model::UpdateRequest>;

  std::string what_requires() const {
    if constexpr (kIsUpdate) {
      if (method_ == kRpc.touch) return "touch requires";
      if (request_.keep_ttl) return "keeping a TTL requires";
      return "checking whether a key exists requires";
    }
    return "cas, append and incr require";
  }
  const model::Partition* locate(const model::Metadata& map) override {
    if (!use_table(map)) return nullptr;
    if (map.replication != model::Replication::quorum) {
      give_up(push_table_error(what_requires() + " a quorum table", table_));
      return nullptr;
    }
    const auto* partition = model::find_by_key(map, request_.key);
    if (!partition) give_up({Code::corrupt, "the map has no partition for the key"});
    return partition;
  }
  uint64_t spread() const override { return base::hash128(request_.key).low; }
  std::string_view method() const override { return method_; }
  std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) override {
    return complete(request_, txnseq, deadline_ms);
  }

  std::string method_;
  Request request_;
};

bool has_condition(const model::Expect& e) { return e.version || e.value || e.absent || e.present.value_or(false); }

model::UpdateRequest update_request(std::string key, model::Expect expect, const UpdateOptions& options) {
  model::UpdateRequest request;
  request.key = std::move(key);
  if (has_condition(expect)) request.expect = std::move(expect);
  request.keep_ttl = options.keep_ttl;
  return request;
}

}  // namespace

void Client::cas(const std::string& table, std::string key, model::Expect expect, std::optional<std::string> value,
                 const UpdateOptions& options, Done<model::WriteReply> done) {
  if (value && value->size() > model::kValueMax)
    return loop_.defer([done = std::move(done), error = large_value_error(*value)] { done(base::fail(error)); });
  if (value && refuse_reserved(*this, key, done)) return;
  // An older server would ignore these fields in a cas, but refuses the method update.
  if (options.keep_ttl || expect.present.value_or(false)) {
    auto request = update_request(std::move(key), std::move(expect), options);
    request.op = value ? model::Op::put : model::Op::del;
    request.value = std::move(value);
    return std::make_shared<UpdateFlow<model::UpdateRequest>>(*this, table, kRpc.update, std::move(request), options,
                                                              std::move(done))
        ->begin();
  }
  model::CasRequest request;
  request.key = std::move(key);
  request.expect = std::move(expect);
  request.op = value ? model::Op::put : model::Op::del;
  request.value = std::move(value).value_or("");
  std::make_shared<UpdateFlow<model::CasRequest>>(*this, table, kRpc.cas, std::move(request), options, std::move(done))
      ->begin();
}

void Client::touch(const std::string& table, std::string key, model::Expect expect, const UpdateOptions& options,
                   Done<model::WriteReply> done) {
  std::make_shared<UpdateFlow<model::UpdateRequest>>(
      *this, table, kRpc.touch, update_request(std::move(key), std::move(expect), options), options, std::move(done))
      ->begin();
}

void Client::remove_existing(const std::string& table, std::string key, const UpdateOptions& options,
                             Done<Removed> done) {
  model::Expect expect;
  expect.present = true;
  cas(table, std::move(key), std::move(expect), std::nullopt, options,
      [done = std::move(done)](base::Result<model::WriteReply> reply) {
        if (reply) return done(Removed{true, std::move(*reply)});
        if (reply.error().code == Code::condition_failed) return done(Removed{});
        done(base::fail(std::move(reply).error()));
      });
}

void Client::append(const std::string& table, std::string key, std::string bytes, const UpdateOptions& options,
                    Done<model::WriteReply> done) {
  if (bytes.size() > model::kValueMax)
    return loop_.defer([done = std::move(done), error = large_value_error(bytes)] { done(base::fail(error)); });
  if (refuse_reserved(*this, key, done)) return;
  model::AppendRequest request;
  request.key = std::move(key);
  request.value = std::move(bytes);
  std::make_shared<UpdateFlow<model::AppendRequest>>(*this, table, kRpc.append, std::move(request), options,
                                                     std::move(done))
      ->begin();
}

void Client::incr(const std::string& table, std::string key, int64_t by, const UpdateOptions& options,
                  Done<model::WriteReply> done) {
  if (refuse_reserved(*this, key, done)) return;
  model::IncrRequest request;
  request.key = std::move(key);
  request.by = by;
  std::make_shared<UpdateFlow<model::IncrRequest>>(*this, table, kRpc.incr, std::move(request), options,
                                                   std::move(done))
      ->begin();
}

}  // namespace cantle::client
