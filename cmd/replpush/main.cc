// replpush: moves data in bulk from one server to others, and proves what may be dropped.
#include "cmd/replpush/service.h"
#include "cmd/replpush/verbs.h"
#include "lib/common/base/ownership.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/program.h"
#include "lib/common/daemon/sockets.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/store/host/system_host.h"
#include "lib/common/io/loop.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/common/metrics/rpc_monitor.h"
#include "lib/common/rpc/server.h"

namespace {

using namespace cantle;
using namespace cantle::replpush;

struct Flags {
  daemon::GlobalFlags global;
  daemon::DaemonFlags own;
  Config config;
  ToolFlags tool;
  metrics::Flags monitoring;
};

base::Result<Config> config_of(const Flags& flags) {
  Config config = flags.config;
  if (flags.own.data_dir.empty())
    return base::fail(base::Code::usage, "--data-dir is required; use the partition server's data directory");
  if (!flags.own.id.empty()) TRY(model::validate_server_id(flags.own.id));
  config.id = {flags.own.id};
  config.data_dir = flags.own.data_dir;
  config.coord = flags.global.coord;
  config.cluster = flags.global.cluster;
  TRY_ASSIGN(config.token, daemon::adopt_token(flags.global));
  if (config.partd.empty() && config.coord.empty())
    return base::fail(base::Code::usage, "--partd or --coord is required to find the partition server");
  if (config.partd.empty() && config.id.name.empty())
    return base::fail(base::Code::usage,
                      "--id is required to find the partition server through the coordination service");
  return config;
}

void collect_metrics(metrics::Scrape& scrape, const Service& service, base::Instant now) {
  const auto& counters = service.mover().counters();
  scrape.add("cantle_ready", service.trouble().empty());
  scrape.add("cantle_push_records_total", counters.records);
  scrape.add("cantle_push_bytes_total", counters.bytes);
  scrape.add("cantle_push_snapshots_total", counters.snapshots);
  scrape.add("cantle_push_failures_total", counters.failures);
  for (const auto& stream : service.mover().streams(now)) {
    scrape.add("cantle_push_streams", 1, {stream.target.table});
    scrape.add("cantle_push_streams_behind", !stream.caught_up, {stream.target.table});
  }
}

base::Result<int> serve(Flags& flags) {
  if (flags.own.id.empty()) return base::fail(base::Code::usage, "--id is required; use the partition server's ID");
  TRY_ASSIGN(const auto config, config_of(flags));
  TRY(daemon::load_access(flags.global, flags.own));
  daemon::await_addresses(flags.own.listen, flags.monitoring.listen);
  io::Loop loop;
  host::SystemHost host(loop, config.data_dir, config.index_dir);
  Service service(host, config);
  rpc::Identity identity;
  identity.token = config.token;
  identity.role = "replpush";
  identity.id = config.id.name;
  rpc::Server server(loop, identity);
  service.add_methods(server);
  TRY(daemon::listen_all(server, flags.own, "replpush", 0));
  metrics::RpcMonitor monitor(server);
  metrics::Endpoint endpoint(loop, "replpush", [&](metrics::Scrape& scrape) {
    monitor.collect(scrape);
    collect_metrics(scrape, service, loop.now());
  });
  TRY(endpoint.listen(flags.monitoring));
  daemon::Life about;
  about.name = "replpush " + config.id.name;
  about.drain = [&](std::function<void()> done) {
    server.stop_accepting();
    service.stop(std::move(done));
  };
  about.reload = [&] { return daemon::reload_server(flags.global, flags.own); };
  about.status = [&] { return service.status_line(); };
  about.healthy = [&] { return service.check_threads(); };
  about.drain_limit = std::chrono::seconds(flags.own.drain_seconds);
  daemon::Supervisor life(loop, std::move(about));
  service.start([&] { life.ready(); }, [&](base::Error e) { life.fail(std::move(e)); });
  TRY(life.run());
  return daemon::kExitDone;
}

std::string socket_of(const Flags& flags) {
  if (!flags.own.socket.empty()) return flags.own.socket;
  return "/run/cantle/replpush-" + flags.own.id + ".sock";
}

base::Result<int> run_once(const Flags& f) {
  TRY_ASSIGN(const auto config, config_of(f));
  return once(f.global, config, f.tool);
}

// Adds a subcommand that is sent to the running replpush.
cli::App* add_verb(daemon::Program& app, Flags& f, const std::string& name, const char* says, const char* example) {
  auto* sub = app.add_command(name, says, std::string("example: ") + example, [&f, name] {
    return name == "list" ? list(f.global, f.tool) : ask(f.global, f.tool, name);
  });
  sub->add_option("which", f.tool.which, "Table, server, partition or assignment ID (at least four digits), or all");
  return sub;
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Run beside the partition server p1, on its data directory",
             "replpush run --id p1 --data-dir /var/lib/cantle/p1 --coord zk://z1:2181,z2:2181,z3:2181"},
            {"See what p1 is sending, and to which servers", "replpush list --id p1"},
            {"Pause replication from p1 to p3", "replpush hold p3 --id p1"},
            {"Resume it", "replpush release p3 --id p1"}});
}

}  // namespace

int main(int argc, char** argv) {
  Flags f;
  daemon::Program app("Replicate this server's push partitions, and verify old replicas before dropping them.",
                      f.global);
  daemon::add_daemon_flags(app, f.own);
  daemon::add_roles_flag(app, f.own.roles_file);
  daemon::add_audit_flag(app, f.global);
  app.remove_option(app.get_option("--tcp-only"));
  app.get_option("--advertise")->group("");  // accepted as a setting shared with partd; replpush registers no address
  app.add_option("--partd", f.config.partd,
                 "Unix socket of the partition server; default: looked up in the coordination service");
  app.add_option("--index-dir", f.config.index_dir,
                 "The partition server's index directory, if not in the data directory");
  metrics::add_flags(app, f.monitoring, "replpush");
  const auto* run = app.add_command(
      "run", "Run the daemon",
      "example: replpush run --id p1 --data-dir /var/lib/cantle/p1 --coord zk://z1:2181,z2:2181,z3:2181",
      [&] { return serve(f); });
  app.add_command("once", "Push until every target has caught up, then exit",
                  "If replpush is already running, waits for that process. Exits with status 75 if work is still "
                  "pending.\nexample: replpush once --id p1 --data-dir /var/lib/cantle/p1 --timeout 5m",
                  [&] { return run_once(f); })
      ->add_option("--timeout", f.tool.timeout, "Time limit (250ms, 5s, 2m)")
      ->capture_default_str();
  auto* list = add_verb(app, f, "list", "List replication streams and replicas waiting to be dropped",
                        "replpush list --id p1 --waiting");
  list->add_flag("--waiting", f.tool.waiting, "Show only pending work");
  add_verb(app, f, "hold", "Pause replication until released, even across restarts", "replpush hold p3 --id p1");
  add_verb(app, f, "release", "Release a hold; default: all holds", "replpush release p3 --id p1");
  auto* requeue = add_verb(app, f, "requeue", "Reset replication positions and push again from the start",
                           "replpush requeue 3f2a --id p1");
  add_verb(app, f, "wake", "Retry waiting streams now", "replpush wake --id p1");
  requeue->get_option("which")->required();
  describe(app);
  return app.run(argc, argv, [&]() -> base::Result<int> {
    f.tool.socket = socket_of(f);
    if (f.tool.which == "all") f.tool.which.clear();
    const base::OwnershipScope data_files(f.own.data_dir);
    if (run->parsed()) return app.run_command();
    if (f.own.socket.empty() && f.own.id.empty())
      return base::fail(base::Code::usage, "--socket or --id is required to find the running replpush");
    TRY_ASSIGN(f.tool.token, daemon::read_token(f.global));
    return app.run_command();
  });
}
