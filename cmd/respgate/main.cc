// respgate: a stateless gateway that serves one table to Redis clients.
#include <unistd.h>

#include "cmd/respgate/server/server.h"
#include "cmd/respgate/transfer/transfer.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/cli/option_source.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/help.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/common/metrics/requests.h"
#include "lib/gateway/setup.h"
#include "lib/gateway/status_reporter.h"

namespace {

using namespace cantle;
using namespace cantle::respgate;

struct Flags {
  daemon::GlobalFlags global;
  metrics::Flags monitoring;
  Options options;
  std::vector<std::string> listen{"127.0.0.1:6379"}, endpoints;
  gateway::ListenerCertificate certificate{"resp", "", ""};
  std::string timeout = "10s", idle_timeout = "0", sweep_interval = "10m", full_sweep_interval = "7d";
  std::string pipeline_order = "connection";
  size_t max_buffer_mib = Options().buffered_bytes_max >> 20;
  uint32_t drain_seconds = 30;
  std::string drain_delay = "3s";
  std::string announce, cluster_listen, cluster_replica_listen, sentinel_listen, replica_listen;
  bool no_cluster_replica = false;
  std::string forget_after = "24h";
  std::vector<std::string> local_servers;
};

constexpr int kClusterReplicaOffset = 2000;  // as between the ports that zkctl setup chooses

base::Result<Options> server_options(const Flags& flags) {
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

std::string announced_host(const Flags& flags, const io::Address& listener) {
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

base::Status listen(const Flags& flags, const std::vector<io::Address>& addresses, const std::shared_ptr<io::Tls>& tls,
                    Server& server) {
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

base::Status reload(const Flags& flags, io::Tls* tls) {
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

base::Result<int> serve(const Flags& flags) {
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

void add_gateway_flags(cli::App& app, Flags& f) {
  const auto list = [&](const char* name, std::vector<std::string>& values, const char* help) {
    app.add_option(name, values, help)->delimiter(',')->allow_extra_args(false);
  };
  const auto setting = [&](const char* name, auto& value, const char* help) {
    return app.add_option(name, value, help)->capture_default_str();
  };
  setting("--table", f.options.table, "Quorum hash table to serve");
  list("--listen", f.listen,
       "Comma-separated addresses to listen on: host:port or unix:path (default: 127.0.0.1:6379)");
  setting("--cluster-listen", f.cluster_listen, "Address for Redis Cluster clients: host:port (default: none)");
  setting("--cluster-replica-listen", f.cluster_replica_listen,
          "Address at which Cluster clients find another gateway's slots while it is down: host:port "
          "(default: the port of --cluster-listen plus 2000)");
  app.add_flag("--no-cluster-replica", f.no_cluster_replica,
               "Open no cluster replica port; Cluster clients must then reload the slots after a restart");
  list("--local-server", f.local_servers,
       "Comma-separated partition servers whose slots this gateway should get (default: those on its host)");
  setting("--sentinel-listen", f.sentinel_listen,
          "Address for Sentinel queries: host:port (default: those of --listen)");
  setting("--replica-listen", f.replica_listen,
          "Address for Sentinel clients that read from replicas: host:port (default: none)");
  setting("--announce", f.announce, "Host name or IP address that Sentinel and Cluster clients are sent to");
  list("--sentinel-names", f.options.sentinel_names,
       "Comma-separated service names of Sentinel clients (default: mymaster)");
  app.add_flag("--open-discovery", f.options.open_discovery, "Answer Sentinel queries without a token");
  setting("--forget-after", f.forget_after,
          "Remove stopped gateways and unused service names after this time; 0: never");
  list("--endpoints", f.endpoints, "Comma-separated partd addresses to use instead of the coordination service");
  setting("--resp-cert", f.certificate.cert, "PEM certificate chain for client connections (default: --tls-cert)");
  setting("--resp-key", f.certificate.key, "PEM private key of --resp-cert");
  setting("--timeout", f.timeout, "Time limit of a command, including retries");
  setting("--idle-timeout", f.idle_timeout, "Close a connection that is idle for this long; 0: never");
  setting("--sweep-interval", f.sweep_interval, "Time between searches for the pages of deleted collections; 0: never");
  setting("--full-sweep-interval", f.full_sweep_interval,
          "Time over which the sweeps search the whole table once; 0: every sweep does");
  setting("--pipeline-order", f.pipeline_order,
          "Run pipelined single-key commands in the order of the whole connection, or only of each hash slot")
      ->check(cli::IsMember({"connection", "slot"}));
  setting("--max-connections", f.options.connections_max, "Maximum number of connections")
      ->check(cli::Range(1, 1000000));
  setting("--max-buffer-mib", f.max_buffer_mib, "Maximum buffered requests and replies of all connections together")
      ->check(cli::Range(16, 1 << 20));
  setting("--max-tokens", f.options.tokens_max, "Maximum number of different tokens in use")
      ->check(cli::Range(1, 10000));
  setting("--drain-seconds", f.drain_seconds, "Maximum time to wait for commands in progress on shutdown");
  setting("--drain-delay", f.drain_delay,
          "Time to keep serving on shutdown while a load balancer, Sentinel or Cluster clients move");
}

void add_transfer_flags(cli::App& sub, transfer::Flags& f) {
  sub.add_option("--gateway", f.gateway, "URL of a running gateway: redis://HOST:PORT, rediss://HOST:PORT or unix:PATH")
      ->envname("CANTLE_RESP");
  sub.add_option("--timeout", f.timeout, "Maximum time to wait for a reply, or to retry a request")
      ->capture_default_str();
  sub.add_flag("--progress", f.progress, "Show progress even if stderr is not a terminal");
}

void add_import_command(cli::App& app, transfer::Flags& f) {
  auto& sub = *app.add_subcommand("import", "Copy the files of Redis or a running Redis server into a gateway's table");
  sub.add_option("source", f.path,
                 "Data directory, RDB file, AOF, AOF manifest, - for stdin, or the URL of a Redis server")
      ->required();
  add_transfer_flags(sub, f);
  auto* existing = sub.add_option("--existing", f.existing, "What to do with keys that already exist and differ")
                       ->check(cli::IsMember({"refuse", "keep", "replace"}))
                       ->capture_default_str();
  sub.add_flag("--skip-unsupported", f.skip_unsupported, "List the records that cannot be stored, and import the rest");
  sub.add_flag("--ignore-aof", f.ignore_aof, "Import only the named file, even if other AOF files have later writes");
  auto* dry_run = sub.add_flag("--dry-run", f.dry_run, "Only check the source; needs no gateway");
  sub.add_flag("--compare-only", f.compare_only, "Compare the source with the table and write nothing")
      ->excludes(dry_run, existing);
  auto* password = sub.add_option("--source-password-file", f.source_password_file, "File with the source's password");
  sub.add_option("--source-user", f.source_user, "ACL user on the source")->needs(password);
  sub.add_option("--source-tls-ca", f.source_tls.ca, "PEM file of the source's CAs (default: the system's)")
      ->check(cli::ExistingFile);
  auto* cert = sub.add_option("--source-tls-cert", f.source_tls.cert, "PEM client certificate for the source")
                   ->check(cli::ExistingFile);
  cert->needs(sub.add_option("--source-tls-key", f.source_tls.key, "PEM private key of that certificate")
                  ->check(cli::ExistingFile)
                  ->needs(cert));
  sub.footer(
      "--token-file gives the token for the gateway.\nexample: respgate import dump.rdb --gateway "
      "redis://127.0.0.1:6380");
}

void add_export_command(cli::App& app, transfer::Flags& f) {
  auto& sub = *app.add_subcommand("export", "Write a snapshot of a gateway's table as an RDB file for Redis");
  sub.add_option("file", f.path, "Output file, or - for stdout")->required();
  add_transfer_flags(sub, f);
  sub.add_option("--target", f.target, "Server that will load the file; needed for field TTLs and rare stream entries")
      ->check(cli::IsMember({"redis-7", "redis-7.4", "valkey-9.0", "valkey-9.1"}));
  sub.footer(
      "--token-file gives the token for the gateway.\nexample: respgate export dump.rdb --gateway "
      "redis://127.0.0.1:6380");
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app,
      {{"Create the table for Redis keys", "zkctl table create resp --redis"},
       {"Serve it to Redis clients on this host", "respgate run --table resp --endpoints db1:7410,db2:7410"},
       {"Copy a Redis server's keys through a running gateway",
        "respgate import redis://old:6379 --gateway redis://127.0.0.1:6379"},
       {"Write the keys to a file that Redis can load", "respgate export dump.rdb --gateway redis://127.0.0.1:6379"}});
  daemon::group_options(app, "Redis Cluster and Sentinel options",
                        "--cluster-listen --cluster-replica-listen --no-cluster-replica --local-server "
                        "--sentinel-listen --replica-listen --announce --sentinel-names --open-discovery "
                        "--forget-after");
  daemon::group_options(app, "Limits and timeouts",
                        "--timeout --idle-timeout --max-connections --max-buffer-mib --max-tokens");
  daemon::group_options(app, "Tuning options", "--sweep-interval --full-sweep-interval --pipeline-order");
  daemon::group_options(app, "Connection options", "--drain-seconds --drain-delay");
  daemon::group_options(app, "TLS options", "--resp-cert --resp-key");
  daemon::group_options(*app.get_subcommand("import"), "Options for a running source",
                        "--source-password-file --source-user --source-tls-ca --source-tls-cert --source-tls-key");
}

}  // namespace

int main(int argc, char** argv) {
  daemon::continue_after_closed_output();
  cli::App app("Serve a table of a cantle cluster to Redis clients.");
  Flags flags;
  daemon::add_global_flags(app, flags.global);
  add_gateway_flags(app, flags);
  metrics::add_flags(app, flags.monitoring, "respgate");
  metrics::add_slow_request_flag(app, flags.monitoring);
  app.require_subcommand(1);
  app.add_subcommand("run", "Run the daemon")
      ->footer("example: respgate run --table resp --listen 127.0.0.1:6379 --endpoints db1:7410,db2:7410");
  transfer::Flags import_flags, export_flags;  // separate: CLI11 also applies the environment to the unused subcommand
  add_import_command(app, import_flags);
  add_export_command(app, export_flags);
  describe(app);
  return daemon::run(app, argc, argv, flags.global, [&]() -> base::Result<int> {
    const auto source = [&](const char* name) {
      return daemon::source_of(*app.get_option(name), {argv + 1, argv + argc});
    };
    if (!app.got_subcommand("run")) {
      for (const char* name : {"--table", "--listen", "--endpoints", "--coord", "--cluster"})
        if (source(name) == daemon::Source::command_line)
          return base::fail(base::Code::usage,
                            std::string(name) + " applies only to run; select the table with --gateway");
      const bool importing = app.got_subcommand("import");
      auto& copy = importing ? import_flags : export_flags;
      if (source("--timeout") == daemon::Source::command_line && app.get_subcommands()[0]->count("--timeout") == 0)
        copy.timeout = flags.timeout;
      return (importing ? transfer::run_import : transfer::run_export)(flags.global, copy);
    }
    if (source("--token-file") == daemon::Source::command_line) TRY(daemon::read_token(flags.global));
    if (source("--endpoints") < source("--coord")) flags.endpoints.clear();
    std::erase(flags.local_servers, "");
    return serve(flags);
  });
}
