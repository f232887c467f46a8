// respgate: a stateless gateway that serves one table to Redis clients.
#include <unistd.h>

#include "cmd/respgate/command_line.h"
#include "cmd/respgate/server/server.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/program.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/common/metrics/requests.h"
#include "lib/gateway/setup.h"
#include "lib/gateway/status_reporter.h"

namespace {

using namespace cantle;
using namespace cantle::respgate;

constexpr int kClusterReplicaOffset = 2000;  // as between the ports that zkctl setup chooses

base::Result<Options> server_options(const CommandLine& flags) {
  auto options = flags.options;
  options.buffered_bytes_max = flags.max_buffer_mib << 20;
  TRY_ASSIGN(options.timeout, gateway::positive_duration("--timeout", flags.timeout));
  TRY_ASSIGN(options.idle_timeout, gateway::duration_flag("--idle-timeout", flags.idle_timeout));
  TRY_ASSIGN(options.full_sweep_interval, gateway::duration_flag("--full-sweep-interval", flags.full_sweep_interval));
  TRY_ASSIGN(options.sweep_interval, gateway::duration_flag("--sweep-interval", flags.sweep_interval));
  TRY_ASSIGN(options.forget_after, gateway::duration_flag("--forget-after", flags.forget_after));
  options.order_by_slot = flags.pipeline_order == "slot";
  for (const auto& name : options.sentinel_names)
    if (!is_service_name(name))
      return base::fail(base::Code::usage, "--sentinel-names: '" + base::escape(name) +
                                               "' must be one word of up to 128 ASCII characters");
  if (!flags.announce.empty() && !io::is_numeric_host(flags.announce) && !io::parse_address(flags.announce + ":1"))
    return base::fail(base::Code::usage, "--announce must be a host name or an IP address, without a port");
  if (flags.cluster_listen.empty() && (!flags.cluster_replica_listen.empty() || !flags.local_servers.empty()))
    return base::fail(base::Code::usage, "--cluster-replica-listen and --local-server need --cluster-listen");
  if (flags.no_cluster_replica && !flags.cluster_replica_listen.empty())
    return base::fail(base::Code::usage, "--no-cluster-replica contradicts --cluster-replica-listen; remove one");
  // The file may be meant for other programs, and callers do not need it.
  if (auto token = daemon::adopt_token(flags.global))
    options.own_token = std::move(*token);
  else
    base::log(base::Level::warn, "token_not_read", {{"error", token.error().text}});
  return options;
}

std::string announced_host(const CommandLine& flags, const io::Address& listener) {
  if (!flags.announce.empty()) return flags.announce;
  if (!io::is_wildcard(listener)) return listener.host;
  std::array<char, 256> name{};
  ::gethostname(name.data(), name.size() - 1);
  return name.data();
}

// Without a replica, a gateway's slots change shards while it restarts, and a client with that map later misses keys.
// Clients learn the port from the slot map, so any free one will do if the usual one is taken.
base::Result<io::Address> listen_as_cluster_replica(io::Address address, const std::shared_ptr<io::Tls>& tls,
                                                    Server& server) {
  const int usual = address.port + kClusterReplicaOffset;
  const auto bind = [&](int port) {
    address.port = static_cast<uint16_t>(port);
    return server.connections().listen(address, tls, &Connection::use_cluster_replica_role);
  };
  auto bound = bind(usual <= UINT16_MAX ? usual : 0);
  if (!bound) bound = bind(0);
  TRY(bound);
  if (bound->port != usual)
    base::log(base::Level::warn, "cluster_replica_port_unavailable",
              {{"port", usual}, {"using", bound->port}, {"hint", "choose a port with --cluster-replica-listen"}});
  gateway::log_listener(*bound, tls.get(), "redis-cluster-replica", "resp");
  return bound;
}

base::Status listen(const CommandLine& flags, const std::vector<io::Address>& addresses,
                    const std::shared_ptr<io::Tls>& tls, Server& server) {
  auto& state = server.state();
  io::Address first;
  for (const auto& address : addresses) {
    TRY_ASSIGN(const auto bound, server.connections().listen(address, tls));
    if (first.port == 0) first = bound;
    gateway::log_listener(bound, tls.get(), "redis", "resp");
  }
  // Opens the port of --NAME-listen, if that is set.
  const auto extra = [&](const std::string& name, const std::string& text,
                         void (Connection::*prepare)()) -> base::Result<io::Address> {
    if (text.empty()) return io::Address();
    const auto address = io::parse_address(text);
    if (!address || address->kind != io::Address::Kind::tcp)
      return base::fail(base::Code::usage, "--" + name + "-listen must be host:port, not " + base::escape(text));
    if (first.port == 0 && !name.starts_with("cluster"))
      return base::fail(base::Code::usage, "--" + name + "-listen needs a TCP address in --listen for the primary");
    TRY_ASSIGN(auto bound, server.connections().listen(*address, tls, prepare));
    gateway::log_listener(bound, tls.get(), "redis-" + name, "resp");
    return bound;
  };
  TRY_ASSIGN(const auto cluster, extra("cluster", flags.cluster_listen, &Connection::use_cluster_protocol));
  TRY_ASSIGN(auto cluster_replica,
             extra("cluster-replica", flags.cluster_replica_listen, &Connection::use_cluster_replica_role));
  TRY_ASSIGN(const auto sentinel, extra("sentinel", flags.sentinel_listen, &Connection::use_sentinel_protocol));
  TRY_ASSIGN(const auto replica, extra("replica", flags.replica_listen, &Connection::use_replica_role));
  if (cluster.port != 0 && cluster_replica.port == 0 && !flags.no_cluster_replica) {
    TRY_ASSIGN(cluster_replica, listen_as_cluster_replica(cluster, tls, server));
  }
  state.tcp_port = first.port;
  state.tls = tls != nullptr;
  state.membership.advertise({announced_host(flags, cluster.port != 0 ? cluster : first), first.port, cluster.port,
                              sentinel.port, replica.port, cluster_replica.port, 0, flags.local_servers},
                             !flags.announce.empty() || sentinel.port != 0 || replica.port != 0);
  return base::ok();
}

std::set<std::string_view> logged_as_slow() {
  std::set<std::string_view> names;
  for (const auto& command : all_commands()) names.insert(command.name);
  return names;
}

base::Status reload(const CommandLine& flags, io::Tls* tls) {
  if (tls == nullptr) return daemon::reload_with_token(flags.global, {"slow-request-ms"});
  return daemon::reload_with_token(flags.global, {"slow-request-ms", "resp-cert", "resp-key"}, [&]() -> base::Status {
    TRY_ASSIGN(const auto settings, gateway::listener_tls(flags.global, flags.certificate));
    if (settings.cert.empty()) return base::fail(base::Code::usage, "turning TLS off requires a restart");
    return tls->reload(settings);
  });
}

void collect_gateway(const GatewayState& state, metrics::Scrape& scrape) {
  scrape.add("cantle_connections", state.clients.size());
  scrape.add("cantle_gateway_tokens", state.sessions.size());
  scrape.add("cantle_gateway_blocked_clients", state.blocker.size());
  scrape.add("cantle_gateway_push_backs_total", state.push_backs);
  scrape.add("cantle_gateway_push_back_errors_total", state.failed_push_backs);
  scrape.add("cantle_gateway_subscribers", state.broker.subscriptions.subscribers());
  scrape.add("cantle_gateway_subscribers_dropped_total", state.broker.counts.dropped_subscribers);
  scrape.add("cantle_gateway_messages_total", state.broker.counts.delivered);
  scrape.add("cantle_gateway_page_cache_bytes", state.executor.resources.page_cache.bytes());
  scrape.add("cantle_gateway_predictions_total", state.executor.resources.predictor.right_runs);
  scrape.add("cantle_gateway_mispredictions_total", state.executor.resources.predictor.wrong_runs);
  scrape.add("cantle_redis_refusals_total", state.refusals.total);
  const auto primary = sentinel_gateways(state.membership.live());
  scrape.add("cantle_gateway_peers", state.membership.live().size() - 1);
  scrape.add("cantle_gateway_primary", size_t{!primary.empty() && primary[0].id == state.membership.self().id});
  scrape.add("cantle_gateway_tracked_keys", state.tracker.keys());
  state.sweeper.collect(scrape);
}

base::Result<int> serve(const CommandLine& flags) {
  TRY_ASSIGN(auto options, server_options(flags));
  TRY_ASSIGN(const auto drain_delay, gateway::drain_delay(flags.drain_delay, flags.drain_seconds));
  TRY_ASSIGN(const auto addresses, gateway::listen_addresses(flags.listen));
  TRY_ASSIGN(const auto settings, gateway::listener_tls(flags.global, flags.certificate));
  TRY_ASSIGN(const auto tls, io::Tls::load(settings));
  daemon::await_addresses(flags.listen, flags.monitoring.listen);
  daemon::await_addresses(
      {flags.cluster_listen, flags.cluster_replica_listen, flags.sentinel_listen, flags.replica_listen}, "");
  io::Loop loop;
  TRY_ASSIGN(const auto cluster, gateway::find_cluster(loop, flags.global, flags.endpoints));
  metrics::Requests requests(logged_as_slow());
  options.observe = [&](std::string_view command, std::string_view error, base::Duration took) {
    requests.record({command, took, error, flags.options.table}, loop.now());
  };
  Server server(loop, cluster.discovery, options);
  auto& connections = server.connections();
  const auto set_slow_threshold = [&] {
    requests.set_slow_ms(flags.monitoring.slow_request_ms);
    server.state().slow_log.threshold = std::chrono::milliseconds(flags.monitoring.slow_request_ms);
  };
  set_slow_threshold();
  metrics::Endpoint endpoint(loop, "respgate", [&](metrics::Scrape& scrape) {
    requests.collect(scrape);
    collect_gateway(server.state(), scrape);
    if (const auto at = tls ? tls->expiry() : std::nullopt)
      scrape.add("cantle_certificate_expiry_timestamp_seconds", *at, {"resp"});
  });
  TRY(endpoint.listen(flags.monitoring, tls));

  daemon::Life about;
  about.name = "respgate";
  about.drain = [&](std::function<void()> done) {
    const auto drain = [&, done = std::move(done), pending = std::make_shared<int>(2)] {
      if (--*pending == 0) connections.drain(done);
    };
    server.state().membership.leave(drain_delay, drain);
    server.state().readiness.shut_down(drain_delay, drain);
  };
  about.reload = [&]() -> base::Status {
    TRY(reload(flags, tls.get()));
    set_slow_threshold();
    return base::ok();
  };
  about.status = [&] { return std::to_string(connections.size()) + " connections"; };
  about.drain_limit = std::chrono::seconds(flags.drain_seconds);
  daemon::Supervisor life(loop, std::move(about));
  TRY(listen(flags, addresses, tls, server));
  gateway::StatusReporter reporter(loop, cluster.discovery, "respgate " + flags.listen.front(), "--resp-cert",
                                   flags.certificate.cert.empty() ? nullptr : tls.get());
  life.ready();
  TRY(life.run());
  return daemon::kExitDone;
}

}  // namespace

int main(int argc, char** argv) {
  CommandLine flags;
  daemon::Program app("Serve a table of a cantle cluster to Redis clients.", flags.global);
  add_shared_flags(app, flags);
  app.add_subcommand("run", "Run the daemon")
      ->footer("example: respgate run --table resp --listen 127.0.0.1:6379 --endpoints db1:7410,db2:7410");
  add_transfer_commands(app, flags);
  cli::delegate(app, "import export", "respgate-transfer");
  return app.run(argc, argv, [&]() -> base::Result<int> {
    if (app.source("--token-file") == daemon::Source::command_line) TRY(daemon::read_token(flags.global));
    if (app.source("--endpoints") < app.source("--coord")) flags.endpoints.clear();
    std::erase(flags.local_servers, "");
    return serve(flags);
  });
}
