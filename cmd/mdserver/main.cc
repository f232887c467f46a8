// mdserver: stores METADATA files, carries metadata changes, answers lookups. Flags here, the rest in daemon.h.
#include "cmd/mdserver/daemon.h"
#include "lib/common/base/ownership.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/await_addresses.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/help.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/model/ids.h"

namespace {

using namespace cantle;

base::Result<int> serve(const daemon::GlobalFlags& flags, mdserver::Config& config) {
  TRY_ASSIGN(config.coord, daemon::need_coord(flags));
  TRY_ASSIGN(config.token, daemon::adopt_token(flags));
  TRY_ASSIGN(config.own.coord_auth, daemon::read_coord_auth(flags));
  config.cluster = flags.cluster;
  if (auto valid = coord::validate_cluster_name(config.cluster); !valid)
    return base::fail(base::Code::usage, valid.error().text);
  if (auto valid = model::validate_server_id(config.own.id); !valid)
    return base::fail(base::Code::usage, "--id: " + valid.error().text);
  if (config.own.data_dir.empty()) return base::fail(base::Code::usage, "--data-dir is required");
  TRY(daemon::load_access(flags, config.own));
  daemon::await_addresses(config.own.listen, config.monitoring.listen);
  mdserver::Daemon daemon(config);
  const auto apply = [&]() -> base::Status {
    TRY(daemon::load_access(flags, config.own));
    daemon.set_slow_ms(config.monitoring.slow_request_ms);
    daemon.set_rack(config.rack);
    return base::ok();
  };
  const auto reload = [&] {
    return daemon::reload_with_token(flags, {"rack", "slow-request-ms", "roles-file", "audit-log"}, apply);
  };
  TRY(daemon.run(reload));
  return daemon::kExitDone;
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Run a metadata server",
             "mdserver run --id m1 --data-dir /var/lib/cantle/m1 --coord zk://z1:2181,z2:2181,z3:2181"},
            {"Run one with embedded coordination, on a single host",
             "mdserver run --id m1 --data-dir /var/lib/cantle/m1 --coord file:///var/lib/cantle/coord"},
            {"Show the settings, and where each comes from", "mdserver config"}});
  daemon::group_options(app, "Connection options", "--session-ms");
}

}  // namespace

int main(int argc, char** argv) {
  daemon::continue_after_closed_output();
  cli::App app("Store, serve and update the partition maps of tables.");
  daemon::GlobalFlags flags;
  mdserver::Config config;
  daemon::add_global_flags(app, flags);
  daemon::add_daemon_flags(app, config.own);
  daemon::add_roles_flag(app, config.own.roles_file);
  daemon::add_admin_flags(app, flags);
  app.add_option("--rack", config.rack, "Rack name, shown by zkctl");
  app.add_option("--map-copies", config.map_copies, "Join any partition map that has fewer metadata servers than this")
      ->check(cli::Range(0, 7))
      ->capture_default_str();
  app.add_option("--session-ms", config.session_ms, "Coordination session timeout to request")
      ->check(cli::Range(500, 60000))
      ->capture_default_str();
  metrics::add_flags(app, config.monitoring, "mdserver");
  metrics::add_slow_request_flag(app, config.monitoring);
  auto* run = app.add_subcommand("run", "Run the daemon");
  run->footer("example: mdserver run --id m1 --data-dir /var/lib/cantle/m1 --coord zk://z1:2181,z2:2181,z3:2181");
  app.require_subcommand(1);
  describe(app);
  return daemon::run(app, argc, argv, flags, [&]() -> base::Result<int> {
    const base::OwnershipScope data_files(config.own.data_dir);
    if (run->parsed()) return serve(flags, config);
    return base::fail(base::Code::usage, "a subcommand is required; see mdserver --help");
  });
}
