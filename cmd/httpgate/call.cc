#include "cmd/httpgate/call.h"

#include <absl/strings/str_replace.h>

#include "lib/client/refusals.h"
#include "lib/client/transport/connections.h"
#include "lib/common/daemon/json.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/wire/client_request.h"

namespace cantle::httpgate {

using base::Code;

int status_of(const base::Error& error) {
  if (model::is_rate_limited(error)) return 429;
  if (model::is_table_full(error)) return 507;
  switch (error.code) {
    case Code::malformed:
    case Code::invalid: return 400;
    case Code::denied: return error.detail == rpc::kUnauthenticated ? 401 : 403;
    case Code::not_found:
    case Code::no_such_table: return 404;
    case Code::usage: return 405;
    case Code::conflict:
    case Code::series_old:
    case Code::series_expired: return 409;
    case Code::feed_lost:
    case Code::snapshot_too_old: return 410;
    case Code::condition_failed: return 412;
    case Code::too_large: return 413;
    case Code::stale_route:
    case Code::not_leader:
    case Code::unavailable:
    case Code::no_quorum:
    case Code::catching_up:
    case Code::overloaded:
    case Code::cancelled:
    case Code::read_only: return 503;
    case Code::outcome_unknown: return 504;
    default: return 502;
  }
}

Call::Call(io::Loop& loop, http::ExchangePtr exchange, const Observer& observer)
    : loop_(loop), exchange_(std::move(exchange)), observer_(observer), start_(loop.now()) {}

void Call::attach(gateway::Session& session) {
  session_ = &session;
  lease_ = session.lease();
  client().connections().guard_redis_values();
  if (command.stored) client().connections().allow_stored_reads();
}

size_t Call::dimensions() const { return model::dimensions(map->keyspace); }

base::Result<std::string> Call::stored_key(std::string_view name) const {
  if (dimensions() > 0 && command.point.empty())
    return base::fail(Code::invalid, command.table + " is a spatial table; add the parameter point=X,Y,...");
  TRY(wire::check_key(name));
  return model::join_point_key(dimensions(), command.point, name);
}

client::RetryScope Call::limit_retries() {
  retry_check_ = std::make_shared<const client::RetryCheck>(
      [this](base::Duration elapsed) { return exchange_->sender().allow_retry(elapsed); });
  return client::RetryScope(retry_check_);
}

void Call::respond(const http::Response& response) {
  observe(response.status);
  exchange_->respond(response);
}

void Call::stream(std::string_view lines) {
  if (!exchange_->streaming()) {
    observe(200);
    http::Response head{.content_type = command.one_object ? "application/json" : "application/x-ndjson"};
    // Otherwise nginx holds events back until its buffer is full.
    if (command.operation == Operation::watch) head.add_header("X-Accel-Buffering", "no");
    exchange_->start_stream(head, R"({"type":"error","code":"UNAVAILABLE","error":"the gateway is shutting down"})"
                                  "\n");
  }
  exchange_->write(lines);
}

void Call::fail(base::Error error) {
  const bool may_have_written =
      command.operation == Operation::txn ||
      (map && (command.is_write() || (command.operation == Operation::delete_prefix && !command.dry_run)));
  if (error.code == Code::outcome_unknown && !may_have_written) error.code = Code::unavailable;
  if (map && (error.code == Code::invalid || error.code == Code::conflict))
    client().refresh_in_background(command.table);
  if (!command.stored && (!command.is_write() || command.operation == Operation::txn))
    error = client::with_stored_hint(std::move(error), "the parameter stored=true");
  if (command.operation == Operation::batch)
    absl::StrReplaceAll({{"partc batch --per-partition", "the parameter per_partition=true"}}, &error.text);
  daemon::Json json;
  json.object();
  if (exchange_->streaming()) json.member("type", "error");
  json.member("code", base::code_name(error.code)).member("error", error.text).end();
  http::Response response{.status = status_of(error), .body = json.str() + "\n"};
  if (exchange_->streaming()) {
    exchange_->write(response.body);
    return exchange_->abort_stream();
  }

  if (response.status == 401) {
    response.add_header("WWW-Authenticate", "Bearer realm=\"cantle\"");
    if (session_ != nullptr) session_->rejected = true;
  }
  if (response.status == 405) response.add_header("Allow", error.detail);
  if (response.status == 412 && !error.detail.empty())
    response.add_header("ETag", '"' + base::escape(error.detail) + '"');
  // The random part spreads the retries after an outage.
  if (response.status == 429 || response.status == 503 ||
      (response.status == 504 && (command.sequence || !command.is_write())))
    response.add_header("Retry-After", std::to_string(1 + (error.retry_after_ms / 1000) + loop_.random().below(2)));
  respond(response);
}

void Call::observe(int status) {
  if (observer_) observer_(command.name, status, loop_.now() - start_, command.table);
}

void run_stream(const CallPtr& call, io::Task<> task) {
  io::spawn(std::move(task),
            [call](const base::Status& sent) { sent ? call->exchange().end_stream() : call->fail(sent.error()); });
}

}  // namespace cantle::httpgate
