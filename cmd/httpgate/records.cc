#include <algorithm>
#include <memory>
#include <utility>

#include "cmd/httpgate/handlers.h"
#include "cmd/httpgate/json_lines.h"
#include "lib/client/json/txn_json.h"
#include "lib/client/lock/logic/lock_records.h"
#include "lib/client/txn/execute.h"
#include "lib/common/daemon/json.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::httpgate {

namespace {

bool lists_version(std::string_view tags, const std::string& version) { return tags == "*" || tags.contains(version); }

void answer_get(Call& call, model::GetReply reply) {
  const auto& request = call.exchange().request();
  const auto version = to_string(reply.version);
  if (!lists_version(request.header("if-match").value_or("*"), version)) {
    base::Error error(base::Code::condition_failed, "the key has a different version");
    error.detail = version;
    return call.fail(error);
  }
  http::Response response{.content_type = "application/octet-stream", .body = std::move(reply.value)};
  if (lists_version(request.header("if-none-match").value_or(""), version)) response.status = 304;
  response.add_header("ETag", '"' + version + '"');
  response.add_header("Content-Security-Policy", "default-src 'none'; sandbox");
  if (reply.expires_ms) response.add_header("Cantle-Expires-Ms", std::to_string(*reply.expires_ms));
  if (reply.lag_ms) response.add_header("Cantle-Lag-Ms", std::to_string(*reply.lag_ms));
  call.respond(response);
}

// An open object. The version comes first, as in earlier releases.
daemon::Json start_result(const model::WriteReply& reply) {
  daemon::Json json;
  json.object().member("version", to_string(reply.version));
  return json;
}

// `json` is from start_result(), with the members that only this operation has.
void answer_write(Call& call, const model::WriteReply& reply, daemon::Json json) {
  const auto operation = call.command.operation;
  const auto version = to_string(reply.version);
  if (reply.result) json.member(operation == Operation::incr ? "value" : "length", *reply.result);
  if (reply.expires_ms && operation != Operation::del) json.member("expires_ms", *reply.expires_ms);
  if (call.command.sequence) json.member("repeat", reply.repeat.value_or(false));
  http::Response response{.body = json.end().str() + "\n"};
  if (operation != Operation::batch && operation != Operation::del) response.add_header("ETag", '"' + version + '"');
  call.respond(response);
}

client::Done<model::WriteReply> write_answerer(const CallPtr& call) {
  return [call](base::Result<model::WriteReply> reply) {
    if (reply) return answer_write(*call, *reply, start_result(*reply));
    // A touch without If-Match has only one condition: that the record exists.
    if (reply.error().code == base::Code::condition_failed && call->command.operation == Operation::touch &&
        !call->command.expect)
      reply.error().code = base::Code::not_found;
    call->fail(reply.error());
  };
}

client::Done<client::Removed> removal_answerer(const CallPtr& call) {
  return [call](const base::Result<client::Removed>& removed) {
    if (!removed) return call->fail(removed.error());
    if (!removed->existed) return call->respond({.body = "{\"existed\":false}\n"});
    answer_write(*call, removed->reply, start_result(removed->reply).member("existed", true));
  };
}

client::Done<model::WriteReply> batch_answerer(const CallPtr& call, const Batch& batch) {
  return [call, size = batch.ops.size()](const base::Result<model::WriteReply>& reply) {
    if (!reply) return call->fail(reply.error());
    auto json = start_result(*reply);
    json.member("operations", size).key("versions").array();
    for (const auto& version : reply->versions.value_or(std::vector<model::Version>())) json.text(to_string(version));
    answer_write(*call, *reply, std::move(json.end()));
  };
}

client::Done<bool> checked_batch_answerer(const CallPtr& call, const Batch& batch) {
  return [call, size = batch.ops.size()](const base::Result<bool>& repeat) {
    if (!repeat) return call->fail(repeat.error());
    daemon::Json json;
    json.object().member("operations", size);
    if (call->command.sequence) json.member("repeat", *repeat);
    call->respond({.body = json.end().str() + "\n"});
  };
}

client::WriteOptions write_options(const Call& call) {
  const auto& c = call.command;
  return {.level = c.level,
          .timeout = c.timeout,
          .may_divide = c.per_partition,
          .sequence = c.sequence,
          .ttl_ms = c.ttl_ms,
          .keep_ttl = c.keep_ttl,
          .dimensions = call.dimensions()};
}

}  // namespace

base::Status get_record(const CallPtr& call) {
  const auto& c = call->command;
  TRY_ASSIGN(auto key, call->stored_key(c.key));
  call->client().get(c.table, std::move(key), {.level = c.level, .timeout = c.timeout},
                     [call](base::Result<model::GetReply> reply) {
                       if (!reply) return call->fail(reply.error());
                       answer_get(*call, std::move(*reply));
                     });
  return base::ok();
}

base::Status get_leader(const CallPtr& call) {
  const auto& c = call->command;
  TRY_ASSIGN(auto key, call->stored_key(c.key));
  const auto answer = [call](const base::Result<model::GetReply>& record) {
    if (!record && record.error().code != base::Code::not_found) return call->fail(record.error());
    daemon::Json json;
    const auto leader = record ? proto::lock::parse_leader(record->value) : std::nullopt;
    json.object().member("elected", leader.has_value());
    if (leader) json.bytes("value", leader->value).member("token", leader->token);
    call->respond({.body = json.end().str() + "\n"});
  };
  call->client().get(c.table, std::move(key), {.level = model::Level::linearizable, .timeout = c.timeout}, answer);
  return base::ok();
}

base::Status write_record(const CallPtr& call) {
  const auto& c = call->command;
  TRY_ASSIGN(auto key, call->stored_key(c.key));
  auto& client = call->client();
  auto& value = call->exchange().request().body;
  const client::UpdateOptions update{.timeout = c.timeout,
                                     .sequence = c.sequence,
                                     .ttl_ms = c.ttl_ms,
                                     .keep_ttl = c.keep_ttl,
                                     .dimensions = call->dimensions()};
  const bool put = c.operation == Operation::put;
  const auto scope = call->limit_retries();
  if (c.operation == Operation::touch)
    client.touch(c.table, std::move(key), c.expect.value_or(model::Expect()), update, write_answerer(call));
  else if (c.report_existed)
    client.remove_existing(c.table, std::move(key), update, removal_answerer(call));
  else if (c.expect)
    client.cas(c.table, std::move(key), *c.expect, put ? std::optional(std::move(value)) : std::nullopt, update,
               write_answerer(call));
  else if (put)
    client.put(c.table, std::move(key), std::move(value), write_options(*call), write_answerer(call));
  else if (c.operation == Operation::incr)
    client.incr(c.table, std::move(key), c.by, update, write_answerer(call));
  else if (c.operation == Operation::append)
    client.append(c.table, std::move(key), std::move(value), update, write_answerer(call));
  else
    client.remove(c.table, std::move(key), write_options(*call), write_answerer(call));
  return base::ok();
}

base::Status write_batch(const CallPtr& call) {
  const auto& c = call->command;
  TRY_ASSIGN(auto batch,
             parse_batch(std::exchange(call->exchange().request().body, {}), call->dimensions(), c.ttl_ms.has_value()));
  auto& ops = batch.ops;
  const auto scope = call->limit_retries();
  if (!batch.versions.empty()) {
    const auto done = checked_batch_answerer(call, batch);
    client::checked_batch(call->client(), c.table, std::move(ops), batch.versions, write_options(*call), done);
    return base::ok();
  }
  const auto elsewhere = [&](const model::BatchOp& op) {
    return model::find_by_key(*call->map, op.key) != model::find_by_key(*call->map, ops.front().key);
  };
  if (!c.per_partition && !c.sequence && std::any_of(ops.begin(), ops.end(), elsewhere))
    return base::fail(base::Code::invalid,
                      "an atomic batch must stay within one partition; per_partition=true sends one batch to each");
  auto done = batch_answerer(call, batch);
  call->client().batch(c.table, std::move(ops), write_options(*call), std::move(done));
  return base::ok();
}

base::Status run_txn(const CallPtr& call) {
  TRY_ASSIGN(auto parsed, client::parse_txn_json(std::exchange(call->exchange().request().body, {}), kJsonBodyHint));
  const auto input = std::make_shared<const client::TxnInput>(std::move(parsed));
  auto& command = call->command;
  if (!input->scans.empty()) command.table = input->scans.front().table;  // for the slow-request log
  if (!input->ops.empty()) command.table = input->ops.front().table;
  const client::TxnBuilder& txn = *input;
  const auto scope = call->limit_retries();
  client::execute_txn(call->client(), txn, {.timeout = command.timeout, .sequence = command.sequence},
                      [call, input](const base::Result<client::TxnOutcome>& outcome) {
                        if (!outcome) return call->fail(outcome.error());
                        call->respond({.status = outcome->reply.committed ? 200 : 412,
                                       .body = client::txn_outcome_json(*input, *outcome) + "\n"});
                      });
  return base::ok();
}

}  // namespace cantle::httpgate
