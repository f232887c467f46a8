// httpgate: a stateless HTTP gateway to a cluster.
#include "cmd/httpgate/config.h"
#include "cmd/httpgate/monitor.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/program.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/tls.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/gateway/setup.h"
#include "lib/gateway/status_reporter.h"

namespace {

using namespace cantle;
using namespace cantle::httpgate;

base::Status listen_all(http::Server& server, const Flags& flags, const std::shared_ptr<io::Tls>& https) {
  TRY_ASSIGN(const auto addresses, gateway::listen_addresses(flags.listen));
  for (const auto& address : addresses) {
    TRY(server.listen(address, https));
    gateway::log_listener(server.address(), https.get(), "http", "https");
  }
  return base::ok();
}

base::Status reload(const Flags& flags, io::Tls* https) {
  if (https == nullptr) return flags.global.reload({"slow-request-ms"});
  TRY(flags.global.reload({"slow-request-ms", "https-cert", "https-key"}));
  TRY_ASSIGN(const auto settings, https_settings(flags));
  if (settings.cert.empty()) return base::fail(base::Code::usage, "turning HTTPS off requires a restart");
  return https->reload(settings);
}

base::Result<int> serve(const daemon::Program& app, Flags& flags) {
  if (app.source("--token-file") == daemon::Source::command_line)
    return base::fail(base::Code::usage,
                      "httpgate has no token of its own; remove --token-file and send Authorization: Bearer TOKEN");
  if (app.source("--endpoints") < app.source("--coord")) flags.endpoints.clear();
  TRY_ASSIGN(auto options, gateway_options(flags));
  TRY_ASSIGN(const auto settings, https_settings(flags));
  TRY_ASSIGN(const auto https, io::Tls::load(settings));
  daemon::await_addresses(flags.listen, flags.monitoring.listen);
  io::Loop loop;
  TRY_ASSIGN(const auto cluster, gateway::find_cluster(loop, flags.global, flags.endpoints));
  Monitor monitor(loop);
  monitor.set_slow_ms(flags.monitoring.slow_request_ms);
  options.observe = std::bind_front(&Monitor::record, &monitor);
  Gateway gateway(loop, cluster.discovery, std::move(options));
  metrics::Endpoint endpoint(loop, "httpgate",
                             [&](metrics::Scrape& scrape) { monitor.collect(scrape, gateway, https.get()); });
  TRY(endpoint.listen(flags.monitoring, https));

  daemon::Life about;
  about.name = "httpgate";
  about.drain = [&](std::function<void()> done) { gateway.drain(std::move(done)); };
  about.reload = [&]() -> base::Status {
    TRY(reload(flags, https.get()));
    monitor.set_slow_ms(flags.monitoring.slow_request_ms);
    return base::ok();
  };
  about.status = [&] { return std::to_string(gateway.connections()) + " connections"; };
  about.drain_limit = std::chrono::seconds(flags.drain_seconds);
  daemon::Supervisor life(loop, std::move(about));
  TRY(listen_all(gateway.server(), flags, https));
  gateway::StatusReporter reporter(loop, cluster.discovery, "httpgate " + flags.listen.front(), "--https-cert",
                                   flags.https_cert.empty() ? nullptr : https.get());
  life.ready();
  TRY(life.run());
  return daemon::kExitDone;
}

void add_gateway_flags(cli::App& app, Flags& f) {
  const auto list = [&](const char* name, std::vector<std::string>& values, const char* help) {
    app.add_option(name, values, help)->delimiter(',')->allow_extra_args(false);
  };
  const auto setting = [&](const char* name, auto& value, const char* help) {
    return app.add_option(name, value, help)->capture_default_str();
  };
  list("--listen", f.listen,
       "Comma-separated addresses to listen on: host:port or unix:path (default: 127.0.0.1:7480)");
  list("--endpoints", f.endpoints, "Comma-separated partd addresses to use instead of the coordination service");
  list("--allow-host", f.allow_host, "Host names that clients may use besides localhost and IP addresses, or *");
  setting("--https-cert", f.https_cert, "PEM certificate chain for HTTPS (default: --tls-cert)");
  setting("--https-key", f.https_key, "PEM private key of --https-cert");
  setting("--timeout", f.timeout, "Default time limit of a cluster request, including retries");
  setting("--read-timeout", f.read_timeout, "Time limit for receiving a request");
  setting("--idle-timeout", f.idle_timeout, "Close a connection that is idle or reads nothing for this long");
  setting("--max-connections", f.max_connections, "Maximum number of connections")->check(cli::Range(1, 1000000));
  setting("--max-body-kib", f.max_body_kib, "Maximum size of a request body")
      ->check(cli::Range(size_t{1}, http::Options().buffered_bytes_max >> 10));
  setting("--max-output-mib", f.max_output_mib, "Maximum unsent output of all connections together")
      ->check(cli::Range(16, 1 << 20));
  setting("--max-tokens", f.max_tokens, "Maximum number of different tokens in use")->check(cli::Range(1, 10000));
  setting("--drain-seconds", f.drain_seconds, "Maximum time to wait for requests in progress on shutdown");
  setting("--drain-delay", f.drain_delay, "Time to keep serving on shutdown if a load balancer checks readiness");
  app.add_flag("--ignore-accept", f.ignore_accept, "Return records as JSON lines even for Accept: application/json");
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Serve HTTP on this host only", "httpgate run --endpoints db1:7410,db2:7410"},
            {"Serve HTTPS to other hosts",
             "httpgate run --listen 0.0.0.0:7480 --allow-host kv.example --https-cert kv.pem --https-key kv.key"},
            {"Read a record through the gateway", "curl http://127.0.0.1:7480/v1/tables/orders/records/2024-001"}});
  daemon::group_options(app, "Limits and timeouts",
                        "--timeout --read-timeout --idle-timeout --max-connections --max-body-kib --max-output-mib "
                        "--max-tokens");
  daemon::group_options(app, "Connection options", "--drain-seconds --drain-delay");
  daemon::group_options(app, "TLS options", "--https-cert --https-key");
  daemon::group_options(app, "Output options", "--ignore-accept");
}

}  // namespace

int main(int argc, char** argv) {
  Flags flags;
  daemon::Program app("Serve the tables of a cantle cluster over HTTP.", flags.global);
  app.get_option("--token-file")->group("");  // tolerated in the configuration and environment that programs share
  add_gateway_flags(app, flags);
  metrics::add_flags(app, flags.monitoring, "httpgate");
  metrics::add_slow_request_flag(app, flags.monitoring);
  app.add_command("run", "Run the daemon",
                  "example: httpgate run --listen 127.0.0.1:7480 --endpoints db1:7410,db2:7410",
                  [&] { return serve(app, flags); });
  describe(app);
  return app.run(argc, argv);
}
