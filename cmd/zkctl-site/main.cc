// zkctl-site: runs zkctl's subcommands cert, setup and deploy. zkctl executes it.
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <vector>

#include "cmd/zkctl-site/deploy/command.h"
#include "cmd/zkctl-site/setup/commands.h"
#include "cmd/zkctl-site/setup/site.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/program.h"

namespace {

using namespace cantle;
using namespace cantle::zkctl;

// The caller's shell may be set up for another cluster, which must not affect a site directory.
void ignore_other_cluster(const daemon::Program& app, const setup::SetupFlags& site, daemon::GlobalFlags& global) {
  const auto is_foreign = [&](const char* flag) {
    const auto source = app.source(flag);
    if (source == daemon::Source::command_line) return false;
    if (source == daemon::Source::file_or_default && global.tls.ca.ends_with("/ca.pem")) return true;
    const bool updates_ensemble = !(site.replace + site.remove).empty() && coord::zk::is_zookeeper_url(global.coord);
    return setup::Site(site.directory).has("plan") && !updates_ensemble;
  };
  if (is_foreign("--coord")) global.coord.clear();
  if (is_foreign("--cluster")) global.cluster = daemon::GlobalFlags().cluster;
}

}  // namespace

int main(int argc, char** argv) {
  const std::string_view subcommand = argc > 1 ? argv[1] : "";
  // It may name the admin.conf of a directory that was moved or lost.
  const char* config = std::getenv("CANTLE_CONFIG");
  if (config != nullptr && (subcommand == "setup" || subcommand == "deploy") && ::access(config, F_OK) != 0)
    ::unsetenv("CANTLE_CONFIG");
  SharedFlags flags;
  daemon::Program app("Create certificates, and set up and deploy the hosts of a cantle cluster.", flags.global,
                      "warn");
  cli::act_as(app, "zkctl", argv);
  daemon::add_admin_flags(app, flags.global);
  add_site_commands(app, flags);
  return app.run(argc, argv, [&]() -> base::Result<int> {
    const auto& command = *app.get_subcommands().front();
    if (command.get_name() == "deploy") return deploy::run_deploy(flags.global, flags.deploy);
    if (command.get_name() == "setup") {
      if (flags.setup.undo && command.parse_order().size() > 2)
        return base::fail(base::Code::usage, "--undo takes no hosts or other changes");
      ignore_other_cluster(app, flags.setup, flags.global);
      return setup::write_setup(flags.global, flags.setup);
    }
    if (command.got_subcommand("ca")) return setup::cert_ca(flags.global, flags.cert);
    if (command.got_subcommand("issue")) return setup::cert_issue(flags.global, flags.cert);
    if (command.got_subcommand("renew")) return setup::cert_renew(flags.global, flags.cert);
    return setup::cert_list(flags.global, flags.cert);
  });
}
