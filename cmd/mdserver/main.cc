// mdserver: stores METADATA files, carries metadata changes, answers lookups. Flags here, the rest in daemon.h.
#include "cmd/mdserver/daemon.h"
#include "lib/common/base/ownership.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/program.h"

namespace {

using namespace cantle;

base::Result<int> serve(const daemon::GlobalFlags& flags, mdserver::Config& config) {
  const base::OwnershipScope data_files(config.own.data_dir);
  TRY_ASSIGN(config.token, daemon::prepare_server(flags, config.own));
  config.coord = flags.coord;
  config.cluster = flags.cluster;
  TRY(daemon::load_access(flags, config.own));
  daemon::await_addresses(config.own.listen, config.monitoring.listen);
  mdserver::Daemon daemon(config);
  const auto apply = [&] {
    daemon.set_slow_ms(config.monitoring.slow_request_ms);
    daemon.set_rack(config.rack);
    return base::ok();
  };
  TRY(daemon.run([&] { return daemon::reload_server(flags, config.own, {"rack", "slow-request-ms"}, apply); }));
  return daemon::kExitDone;
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Run a metadata server",
             "mdserver run --id m1 --data-dir /var/lib/cantle/m1 --coord zk://z1:2181,z2:2181,z3:2181"},
            {"Run one with embedded coordination, on a single host",
             "mdserver run --id m1 --data-dir /var/lib/cantle/m1 --coord file:///var/lib/cantle/coord"},
            {"Show the settings, and where each comes from", "mdserver config"}});
}

}  // namespace

int main(int argc, char** argv) {
  daemon::GlobalFlags flags;
  daemon::Program app("Store, serve and update the partition maps of tables.", flags);
  mdserver::Config config;
  daemon::add_daemon_flags(app, config.own);
  daemon::add_roles_flag(app, config.own.roles_file);
  daemon::add_admin_flags(app, flags);
  app.add_option("--rack", config.rack, "Rack name, shown by zkctl");
  app.add_option("--map-copies", config.map_copies, "Join any partition map that has fewer metadata servers than this")
      ->check(cli::Range(0, 7))
      ->capture_default_str();
  daemon::add_session_flag(app, config.session_ms);
  metrics::add_flags(app, config.monitoring, "mdserver");
  metrics::add_slow_request_flag(app, config.monitoring);
  app.add_command("run", "Run the daemon",
                  "example: mdserver run --id m1 --data-dir /var/lib/cantle/m1 --coord zk://z1:2181,z2:2181,z3:2181",
                  [&] { return serve(flags, config); });
  describe(app);
  return app.run(argc, argv);
}
