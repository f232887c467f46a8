#include <filesystem>

#include "cmd/partc-backup/mirror/steps.h"
#include "cmd/partc-backup/storage/location.h"
#include "lib/common/base/ownership.h"
#include "lib/common/daemon/duration.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/copy/redis_table.h"
#include "lib/control/copy/roles.h"

namespace cantle::mirror {
namespace {

using proto::mirror::Command;

// `mirror open` cannot ask the primary for its timeline, so it skips this many that the primary may have started.
constexpr int kTimelinesSkipped = 16;

// Later commands may run in another directory.
std::string absolute_path(const std::string& path) {
  std::error_code ignored;
  return path.empty() ? path : std::filesystem::absolute(path, ignored).string();
}

// Replaces the settings that the --from flags give.
Site with_from_flags(Site site, const MirrorFlags& flags) {
  if (!flags.from.empty()) site.coord = flags.from;
  if (!flags.from_cluster.empty()) site.cluster = flags.from_cluster;
  if (!flags.from_token_file.empty()) site.token_file = absolute_path(flags.from_token_file);
  if (flags.from_tls_ca.empty()) return site;
  site.tls_ca = absolute_path(flags.from_tls_ca);
  site.tls_cert = absolute_path(flags.from_tls_cert);
  site.tls_key = absolute_path(flags.from_tls_key);
  return site;
}

base::Status create_mirror(partc::Tool& tool, const MirrorFlags& flags, MirrorDirectory& directory) {
  TRY_ASSIGN(const auto coord, daemon::need_coord(tool.flags()));
  const Site own{coord, tool.flags().cluster, absolute_path(tool.flags().token_file)};
  State state{{with_from_flags(own, flags), own}};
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

// The flags of the first start may be repeated, as in a service. New addresses and credentials are stored once the
// same cluster has answered at that address.
base::Status update_mirror(partc::Tool& tool, const MirrorFlags& flags, MirrorDirectory& directory) {
  auto state = directory.state();
  const bool run = flags.action == "run";
  if (const auto first = with_from_flags(state.sites[0], flags); first != state.sites[0]) {
    const auto reached = ClusterSite::connect(tool, first);
    if (reached)
      state.sites[0] = first;
    else if (reached.error().code == base::Code::identity)
      return base::fail(base::Code::usage, reached.error().text);
    else if (flags.action == "failover" || (run && !flags.once))
      tool.report(reached.error().code, "warning: using the stored --from settings: " + reached.error().text);
    else
      return base::fail(reached.error());
  }
  // --coord often comes from a configuration file, so it may name any cluster.
  if (const auto& coord = tool.flags().coord; !coord.empty() && coord != state.sites[0].coord) {
    auto second = state.sites[1];
    second.coord = coord;
    if (run && !flags.from.empty() && !tool.flags().token_file.empty())
      second.token_file = absolute_path(tool.flags().token_file);
    if (second != state.sites[1] && ClusterSite::connect(tool, second)) state.sites[1] = second;
  }
  if (run && !flags.tables.empty()) state.selected = {flags.tables.begin(), flags.tables.end()};
  return directory.save(std::move(state));
}

base::Status follow(partc::Tool& tool, const MirrorFlags& flags, const Steps::Times& times) {
  TRY_ASSIGN(auto job, partc::Job::open(flags.job, "mirror"));
  if (MirrorDirectory first(flags.directory); !first.exists())
    TRY(flags.from.empty() ? first.load() : create_mirror(tool, flags, first));
  const auto session = [&]() -> base::Status {
    MirrorDirectory directory(flags.directory);
    TRY(directory.lock_to_run(tool.loop()));
    TRY(directory.load());
    TRY(update_mirror(tool, flags, directory));
    Steps steps(tool, flags, times, directory, job);
    const auto status = steps.run(Command::run);
    if (!status && status.error().code == base::Code::cancelled && !flags.once) return base::ok();
    TRY(steps.finish_job(status));
    return print_status(tool, directory, {});
  };
  const base::OwnershipScope owner(flags.directory);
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
  TRY(client::require_roles(*client, {.is_operator = true}, timeout));
  client::Timelines timelines(tool.coordination(), tool.metadata(), timeout);
  // This is a promotion, unless the table is open already.
  for (auto& map : maps) {
    if (map->replication != model::Replication::quorum) continue;
    TRY_ASSIGN(const auto mark, partc::mark_table(tool, *client, map, timeout));
    if (partc::marked_state(mark, map->table).any_open) continue;
    auto above = model::timeline_of(*map);
    for (int i = 0; i < kTimelinesSkipped; i++) above = model::next_timeline(above, mark.time_ms, 0);
    TRY_ASSIGN(map, timelines.start(*map, above));
  }
  TRY(timelines.open(*client, maps));
  for (const auto& map : maps)
    if (client::has_redis_pages(*map))
      tool.report(base::Code::conflict, client::RedisTable{*client, map->name, timeout}.mark_unchecked());
  return base::ok();
}

}  // namespace

base::Result<int> run_mirror(partc::Tool& tool, const MirrorFlags& flags) {
  Steps::Times times;
  TRY_ASSIGN(times.interval, backup::parse_interval(flags.interval));
  TRY_ASSIGN(times.timeout, daemon::parse_duration(flags.timeout));
  for (const auto& table : flags.tables) TRY(model::validate_table_name(table));
  if (flags.action != "open") TRY(storage::require_local(flags.directory, "the mirror directory"));
  if (flags.action == "resync" && !flags.accept_loss)
    return base::fail(daemon::unsafe("records that only the standby has will be deleted", "--accept-loss"));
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
    TRY(update_mirror(tool, flags, directory));
    TRY(steps.run(flags.action == "switchover" ? Command::switchover
                  : flags.action == "failover" ? Command::failover
                  : flags.action == "resync"   ? Command::resync
                  : flags.no_switch            ? Command::rejoin
                                               : Command::failback));
  }
  TRY(print_status(tool, directory, steps.report()));
  return steps.partial() ? daemon::kExitFindings : daemon::kExitDone;
}

}  // namespace cantle::mirror
