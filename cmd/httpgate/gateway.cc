#include "cmd/httpgate/gateway.h"

#include "cmd/httpgate/admission.h"
#include "cmd/httpgate/handlers.h"
#include "cmd/httpgate/openapi.h"
#include "lib/client/cancellation.h"
#include "lib/common/daemon/json.h"
#include "lib/common/io/loop.h"

namespace cantle::httpgate {

namespace {

// Servers report a stale route, but not changed table options or a table recreated with another keyspace.
constexpr base::Duration kMapAgeMax = std::chrono::seconds(5);
constexpr base::Duration kMapRetryDelay = std::chrono::milliseconds(100);

http::Options server_options(const GatewayOptions& options) {
  auto http = options.http;
  if (options.observe)
    http.on_rejected = [observe = options.observe](int status, base::Duration elapsed) {
      observe("other", status, elapsed, "");
    };
  return http;
}

}  // namespace

Gateway::Gateway(io::Loop& loop, Discovery discovery, GatewayOptions options)
    : loop_(loop),
      options_(std::move(options)),
      sessions_(loop, discovery, options_.tokens_max),
      token_check_(loop, discovery),
      stored_sessions_(loop, discovery, options_.tokens_max),
      readiness_(loop, std::move(discovery)),
      server_(loop, server_options(options_), [this](const http::ExchangePtr& exchange) { handle(exchange); }) {}

void Gateway::drain(std::function<void()> done) {
  readiness_.shut_down(options_.drain_delay, [this, done = std::move(done)] {
    watches_.stop_all({base::Code::unavailable, "the gateway is shutting down; resume from the last cursor"});
    server_.drain(done);
  });
}

void Gateway::handle(const http::ExchangePtr& exchange) {
  const auto call = std::make_shared<Call>(loop_, exchange, options_.observe);
  auto& request = exchange->request();
  // Closing a busy connection later, without notice, could lose its next request.
  if (readiness_.shutting_down()) request.keep_alive = false;
  const auto host = check_not_from_web_page(request, options_.hosts);
  if (host) return serve(call);
  static const std::vector<std::string> kAnyHost{"*"};
  if (!check_not_from_web_page(request, kAnyHost)) return call->fail(host.error());  // marked by a browser
  // A caller that knows a secret of the cluster is not a web page, so it may use any name.
  const std::string token(bearer_token(request).value_or(""));
  if (token.empty()) return call->fail(host.error());
  token_check_.is_secret(token, options_.timeout, [this, call, host](const base::Result<bool>& secret) {
    if (call->exchange().closed()) return;
    secret.value_or(false) ? serve(call) : call->fail(secret ? host.error() : secret.error());
  });
}

void Gateway::serve(const CallPtr& call) {
  if (const auto admitted = admit(call); !admitted) return call->fail(admitted.error());
  if (call->command.operation == Operation::health) return report_health(*call);
  if (call->command.operation == Operation::ready) return report_readiness(call);
  if (call->command.operation == Operation::openapi) return call->respond({.body = openapi_description()});
  // Scans and watches replace this callback with their own.
  const auto cancellation = client::Cancellation::create();
  call->exchange().on_closed([cancellation] { cancellation.cancel(); });
  const client::Cancellation::Scope scope(cancellation);
  if (call->command.operation == Operation::tables) return list_tables(call);
  if (call->command.operation == Operation::txn) {
    if (const auto started = run_txn(call); !started) call->fail(started.error());
    return;
  }
  find_map(call, loop_.now() + (call->command.timeout.count() > 0 ? call->command.timeout : options_.timeout));
}

void Gateway::find_map(const CallPtr& call, base::Instant deadline) {
  call->client().with_map(call->command.table, {}, [this, call, deadline](const base::Result<client::MapPtr>& map) {
    if (call->exchange().closed()) return;
    if (!map && status_of(map.error()) >= 503 && loop_.now() + kMapRetryDelay < deadline)
      return timers_.after(kMapRetryDelay,
                           client::Cancellation::carry([this, call, deadline] { find_map(call, deadline); }));
    if (!map) return call->fail(map.error());
    call->map = *map;
    call->client().refresh_in_background(call->command.table, kMapAgeMax);
    if (const auto started = execute(call); !started) call->fail(started.error());
  });
}

base::Status Gateway::admit(const CallPtr& call) {
  const auto& request = call->exchange().request();
  auto& command = call->command;
  TRY_ASSIGN(command, parse_command(request));
  if (options_.ignore_accept && !command.cursor.empty())
    return base::fail(base::Code::invalid, "a gateway with --ignore-accept takes no cursor; resume with after");
  if (options_.ignore_accept) command.one_object = false;
  if (!needs_cluster(command.operation)) return base::ok();
  if (command.timeout.count() == 0 && command.operation != Operation::watch) command.timeout = options_.timeout;
  TRY_ASSIGN(const auto token, bearer_token(request));
  TRY_ASSIGN(auto* session, (command.stored ? stored_sessions_ : sessions_).open(token));
  call->attach(*session);
  return base::ok();
}

base::Status Gateway::execute(const CallPtr& call) {
  switch (call->command.operation) {
    case Operation::get: return get_record(call);
    case Operation::leader: return get_leader(call);
    case Operation::batch: return write_batch(call);
    case Operation::scan: return start_scan(call);
    case Operation::page: return start_page(call);
    case Operation::watch: return watches_.start(call);
    case Operation::multi_get: return get_records(call);
    case Operation::count: return count_records(call);
    case Operation::delete_prefix: return delete_prefix(call);
    default: return write_record(call);
  }
}

void Gateway::report_health(Call& call) const {
  daemon::Json json;
  json.object().member("status", "ok").member("connections", connections()).member("tokens", tokens());
  call.respond({.body = json.member("watches", watches()).end().str() + "\n"});
}

void Gateway::report_readiness(const CallPtr& call) {
  readiness_.check([call](const base::Status& ready) {
    ready ? call->respond({.body = "{\"status\":\"ready\"}\n"}) : call->fail(ready.error());
  });
}

}  // namespace cantle::httpgate
