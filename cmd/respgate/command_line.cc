#include "cmd/respgate/command_line.h"

#include "lib/common/daemon/help.h"

namespace cantle::respgate {
namespace {

void add_gateway_flags(cli::App& app, CommandLine& f) {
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
  daemon::group_options(sub, "Options for a running source",
                        "--source-password-file --source-user --source-tls-ca --source-tls-cert --source-tls-key");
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

void describe_gateway(cli::App& app) {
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
}

}  // namespace

void add_shared_flags(cli::App& app, CommandLine& flags) {
  add_gateway_flags(app, flags);
  metrics::add_flags(app, flags.monitoring, "respgate");
  metrics::add_slow_request_flag(app, flags.monitoring);
  describe_gateway(app);
}

void add_transfer_commands(cli::App& app, CommandLine& flags) {
  add_import_command(app, flags.import_flags);
  add_export_command(app, flags.export_flags);
}

}  // namespace cantle::respgate
