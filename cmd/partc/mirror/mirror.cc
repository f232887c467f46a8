#include <filesystem>

#include "cmd/partc/backup/time_text.h"
#include "cmd/partc/mirror/steps.h"
#include "lib/base/ownership.h"
#include "lib/client/rebalancer.h"
#include "lib/daemon/duration.h"

namespace cantle::mirror {
namespace {

using proto::mirror::Command;

// Later commands may run in another directory.
std::string absolute_path(const std::string& path) {
  std::error_code ignored;
  return path.empty() ? path : std::filesystem::absolute(path, ignored).string();
}

Site first_site(const partc::Tool& tool, const MirrorFlags& flags) {
  return {flags.from, flags.from_cluster.empty() ? tool.flags().cluster : flags.from_cluster,
          absolute_path(flags.from_token_file.empty() ? tool.flags().token_file : flags.from_token_file)};
}

base::Status create_mirror(partc::Tool& tool, const MirrorFlags& flags, MirrorDirectory& directory) {
  TRY_ASSIGN(const auto coord, daemon::need_coord(tool.flags()));
  State state{{first_site(tool, flags), Site{coord, tool.flags().cluster, absolute_path(tool.flags().token_file)}}};
  state.selected = {flags.tables.begin(), flags.tables.end()};
  TRY_ASSIGN(const auto primary, ClusterSite::connect(tool, state.sites[0]));
  TRY_ASSIGN(const auto standby, ClusterSite::connect(tool, state.sites[1]));
  if (primary->uuid() == standby->uuid())
    return base::fail(base::Code::usage, "--from and --coord name the same cluster; --coord must name the standby");
  state.sites[0].uuid = primary->uuid();
  state.sites[1].uuid = standby->uuid();
  for (const auto& table : state.selected) {
    TRY_ASSIGN(const auto map, primary->find(table));
    if (!map) return base::fail(base::Code::no_such_table, "the primary has no table " + table);
    if (map->replication != model::Replication::quorum)
      return base::fail(base::Code::usage, "a mirror is for quorum tables, and " + table + " is a push table");
  }
  TRY(directory.lock_to_run(tool.loop()));
  return directory.exists() ? base::ok() : directory.save(std::move(state));
}

// The flags of the first start may be repeated, as in a service. The list of tables may change.
base::Status update_mirror(const MirrorFlags& flags, MirrorDirectory& directory) {
  auto state = directory.state();
  if (!flags.from.empty() && flags.from != state.sites[0].coord)
    return base::fail(base::Code::usage, flags.directory + " was started with --from " + state.sites[0].coord +
                                             "; use another directory for another mirror");
  if (!flags.tables.empty()) state.selected = {flags.tables.begin(), flags.tables.end()};
  return directory.save(std::move(state));
}

base::Status print_status(partc::Tool& tool, const MirrorDirectory& directory, const Steps::Report& more) {
  const auto& state = directory.state();
  TRY_ASSIGN(const auto last, directory.segment(state.primary()));
  const auto instant_ms = last ? last->segment().time_ms : 0;
  const auto known = [&](const daemon::Cell& cell) { return last ? cell : daemon::Missing{}; };
  Steps::Report members{{"primary", describe(state.sites[state.primary()])},
                        {"standby", describe(state.sites[state.standby()])},
                        {"phase", to_string(state.roles.phase)},
                        {"tables", last ? last->segment().tables.size() : 0},
                        {"instant", known(backup::instant_text(instant_ms))},
                        {"lag_ms", known(std::max(tool.loop().wall_ms(), instant_ms) - instant_ms)}};
  members.insert(members.end(), more.begin(), more.end());
  daemon::print_object(tool.flags().format, members);
  return base::ok();
}

base::Status follow(partc::Tool& tool, const MirrorFlags& flags, const Steps::Times& times) {
  TRY_ASSIGN(auto job, partc::Job::open(flags.job, "mirror"));
  for (const auto& table : flags.tables) TRY(model::validate_table_name(table));
  if (MirrorDirectory first(flags.directory); !first.exists())
    TRY(flags.from.empty() ? first.load() : create_mirror(tool, flags, first));
  const auto session = [&]() -> base::Status {
    MirrorDirectory directory(flags.directory);
    TRY(directory.lock_to_run(tool.loop()));
    TRY(directory.load());
    TRY(update_mirror(flags, directory));
    Steps steps(tool, flags, times, directory, job);
    const auto status = steps.run(Command::run);
    if (!status && status.error().code == base::Code::cancelled && !flags.once) return base::ok();
    job.set_problem(status ? "" : status.error().text);
    steps.report_job();
    TRY(status);
    return print_status(tool, directory, {});
  };
  return flags.once ? session() : backup::keep_running(tool, session);
}

base::Status open_tables(partc::Tool& tool, const MirrorFlags& flags, base::Duration timeout) {
  if (!flags.accept_loss)
    return base::fail(daemon::unsafe("the tables may be incomplete, or between two instants", "--accept-loss"));
  TRY(tool.require_coordination("mirror"));
  TRY_ASSIGN(auto* client, tool.client());
  std::vector<client::MapPtr> maps;
  for (const auto& table : flags.tables) {
    TRY_ASSIGN(maps.emplace_back(), client::Rebalancer(tool.coordination(), tool.metadata()).map(table));
  }
  TRY(client::Marker(*client).fence(maps, false, timeout));
  return base::ok();
}

}  // namespace

base::Result<int> run_mirror(partc::Tool& tool, const MirrorFlags& flags) {
  Steps::Times times;
  TRY_ASSIGN(times.interval, backup::parse_interval(flags.interval));
  TRY_ASSIGN(times.timeout, daemon::parse_duration(flags.timeout));
  if (flags.action == "run" || flags.action == "open") {
    TRY(flags.action == "run" ? follow(tool, flags, times) : open_tables(tool, flags, times.timeout));
    return daemon::kExitDone;
  }
  MirrorDirectory directory(flags.directory);
  TRY(directory.load());
  const base::OwnershipScope owner(flags.directory);  // the service must be able to read what root writes
  partc::Job no_job;
  Steps steps(tool, flags, times, directory, no_job);
  if (flags.action != "status") {
    // The running mirror may first have to give up on a cluster that does not answer.
    TRY(directory.lock_for_command(tool.loop(), times.timeout + std::chrono::minutes(1)));
    TRY(directory.load());
    TRY(steps.run(flags.action == "switchover" ? Command::switchover
                  : flags.action == "failover" ? Command::failover
                  : flags.no_switch            ? Command::rejoin
                                               : Command::failback));
  }
  TRY(print_status(tool, directory, steps.report()));
  return steps.partial() ? daemon::kExitFindings : daemon::kExitDone;
}

}  // namespace cantle::mirror
