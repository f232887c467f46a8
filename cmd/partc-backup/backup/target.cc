#include "cmd/partc-backup/backup/target.h"

#include "lib/client/await.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"
#include "lib/control/cluster/groups.h"
#include "lib/control/partc/pages.h"
#include "lib/control/route/goals.h"
#include "lib/redis/presence.h"

namespace cantle::backup {

// A dropped table keeps its name until its servers have released it, so this waits for that.
base::Result<bool> table_exists(client::MdClient& md, const std::string& name, base::Duration timeout) {
  const auto deadline = md.loop().refresh_now() + timeout;
  do {
    const auto config = client::await<model::TableConfig>(md.loop(), timeout + partc::kSlack,
                                                          [&](auto done) { md.config(name, timeout, done); });
    if (!config && config.error().code == base::Code::no_such_table) return false;
    if (!config) return base::fail(config.error());
    if (!config->dropped) return true;
    md.loop().run_for(std::chrono::milliseconds(20), [] { return false; });
  } while (md.loop().refresh_now() < deadline);
  return base::fail(base::Code::exists,
                    "dropped table " + name + " is still being removed; check zkctl status and retry");
}

namespace {

base::Status require_empty(client::Client& client, const std::string& name, base::Duration timeout) {
  model::ScanRequest request;
  request.table = name;
  request.level = model::Level::majority;
  request.keys_only = true;
  return client::walk(
      client::pages_of(client, timeout), request, 0, [&](const model::ScanRecord& record) -> base::Result<bool> {
        if (respgate::is_presence_key(record.key)) return true;
        return base::fail(base::Code::exists, "table " + name + " exists and is not empty; drop it, or pass --as NAME");
      });
}

model::ops::CreateTable define_table(const std::string& name, const model::Metadata& source,
                                     const RestoreFlags& flags) {
  model::ops::CreateTable create;
  create.name = name;
  create.keyspace = source.keyspace;
  for (const auto& [option, value] : source.options)
    create.options[option] = model::with_current_redis_format(option, value);
  create.replicas = flags.replicas != 0 ? flags.replicas : source.replicas;
  create.replication = source.replication;
  if (!flags.replication.empty())
    create.replication = flags.replication == "quorum" ? model::Replication::quorum : model::Replication::push;
  // New push tables have this option. On a quorum table it would weaken the reads, which are linearizable without it.
  if (create.replication != source.replication && create.replication == model::Replication::quorum &&
      model::option(source, "read_level") == "majority")
    create.options.erase("read_level");
  std::erase_if(create.options, [&](const auto& option) {
    return !model::option_conflict(create.replication, option.first, option.second).empty();
  });
  return create;
}

struct TargetPlan {
  std::vector<model::Operation> operations{};  // empty: the table exists
  std::vector<base::Error> warnings{};
};

base::Status place_table(client::Rebalancer& cluster, model::ops::CreateTable create, const Manifest& manifest,
                         bool fit_replicas, TargetPlan& plan) {
  TRY_ASSIGN(auto servers, cluster.servers());
  std::erase_if(servers, [](const auto& server) { return !server.receives_if_needed(); });
  if (fit_replicas && !servers.empty() && servers.size() < create.replicas) {
    auto fitting = static_cast<uint32_t>(servers.size());
    if (create.replication == model::Replication::quorum && fitting % 2 == 0) fitting--;
    plan.warnings.emplace_back(
        base::Code::unavailable,
        "table " + create.name + " gets " + std::to_string(fitting) + " of its " + std::to_string(create.replicas) +
            " replicas, because the cluster has too few usable servers (" + std::to_string(servers.size()) + ")");
    create.replicas = fitting;
  }
  if (servers.size() < create.replicas)
    return base::fail(base::Code::unavailable, "too few partition servers for " + std::to_string(create.replicas) +
                                                   " replicas (" + std::to_string(servers.size()) +
                                                   " usable); add servers, or pass a lower --replicas");
  const route::Policy policy{.replicas = create.replicas,
                             .placement = route::placement_named(model::option(manifest.table, "placement")),
                             .seed = base::crc32c(create.name),
                             .leader_racks = create.options.contains(model::kLeaderRacksOption)
                                                 ? model::leader_racks(manifest.table)
                                                 : std::vector<std::string>{}};
  const auto& keys = manifest.boundaries;
  base::SystemRandom random;
  create.table = model::TableUuid::draw(random);
  TRY_ASSIGN(const auto load, cluster.load(std::nullopt));
  TRY_ASSIGN(const auto rows,
             route::place_new_table(std::move(servers), keys.size() + 1, policy, load.background(create.table)));
  model::ops::SetGoals leaders;
  for (size_t i = 0; i < rows.size(); i++) {
    auto& partition = create.partitions.emplace_back();
    partition.id = model::PartitionId::draw(random);
    partition.interval = {i > 0 ? keys[i - 1] : "", i < keys.size() ? keys[i] : ""};
    for (const auto& server : rows[i]) partition.assignments.push_back({server, model::AssignmentId::draw(random)});
    leaders.goals.push_back({partition.id, rows[i], rows[i].front()});
  }
  plan.operations.emplace_back(create);
  // Preferred leaders would raise the format of a range table.
  if (create.keyspace != model::Keyspace::range && create.replication == model::Replication::quorum)
    plan.operations.emplace_back(std::move(leaders));
  return base::ok();
}

// If the table's distribution group exists and the table fits it, gives `create` the group's current layout.
base::Status rejoin_group(partc::Tool& tool, model::ops::CreateTable& create, const RestoreFlags& flags,
                          TargetPlan& plan) {
  const auto group = route::group_member(create.name, create.options).group;
  TRY_ASSIGN(const auto members, client::Groups(tool.coordination(), tool.metadata()).members(group));
  if (members.empty()) return base::ok();
  base::SystemRandom random;
  auto joined = create;
  joined.table = model::TableUuid::draw(random);
  if (flags.replicas == 0) joined.replicas = members.front()->replicas;
  if (const auto fits = route::join_group(joined, members, random); !fits) {
    plan.warnings.emplace_back(fits.error().code, "restoring without a group: " + fits.error().text);
    create.options.erase(route::kGroupOption);
    create.options.erase(route::kGroupRankOption);
    return base::ok();
  }
  create = std::move(joined);
  return base::ok();
}

base::Status check_existing_table(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                                  const RestoreFlags& flags, base::Duration timeout) {
  TRY_ASSIGN(auto* client, tool.client());
  if (flags.replicas != 0 || !flags.replication.empty())
    return base::fail(
        base::Code::exists,
        "table " + name + " exists, but --replicas and --replication need a new table; drop it, or pass --as NAME");
  TRY_ASSIGN(const auto map, tool.map(name, timeout));
  if (model::dimensions(map->keyspace) != model::dimensions(manifest.table.keyspace))
    return base::fail(base::Code::exists, "table " + name + " exists, but cannot hold records of keyspace " +
                                              std::string(to_string(manifest.table.keyspace)) +
                                              "; drop it, or pass --as NAME");
  TRY(require_empty(*client, name, timeout));
  if (model::redis_format(manifest.table.options) == model::RedisFormat::paged &&
      !model::has_redis_field_ttls(map->options))
    return base::fail(base::Code::exists, "table " + name +
                                              " exists, but lacks the backup's redis_format; drop it, or run " +
                                              model::redis_upgrade_command(name));
  return base::ok();
}

base::Result<TargetPlan> plan_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                                     const RestoreFlags& flags, base::Duration timeout, const TargetOptions& target) {
  TRY(tool.client());
  TRY_ASSIGN(const bool exists, table_exists(tool.metadata(), name, timeout));
  TargetPlan plan;
  if (exists) {
    TRY(check_existing_table(tool, name, manifest, flags, timeout));
    return plan;
  }
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  auto create = define_table(name, manifest.table, flags);
  for (const auto& [option, value] : target.options) create.options[option] = value;
  TRY(rejoin_group(tool, create, flags, plan));
  if (create.partitions.empty())
    TRY(place_table(cluster, std::move(create), manifest, target.fit_replicas && flags.replicas == 0, plan));
  else
    plan.operations.emplace_back(std::move(create));
  plan.operations.insert(plan.operations.end(), target.operations.begin(), target.operations.end());
  return plan;
}

}  // namespace

base::Status prepare_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                            const RestoreFlags& flags, base::Duration timeout, const TargetOptions& target) {
  TRY_ASSIGN(auto plan, plan_target(tool, name, manifest, flags, timeout, target));
  for (const auto& warning : plan.warnings) tool.report(warning.code, "warning: " + warning.text);
  if (plan.operations.empty()) return base::ok();
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  TRY(cluster.commit(name, std::move(plan.operations)));
  return base::ok();
}

base::Status check_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                          const RestoreFlags& flags, base::Duration timeout, const TargetOptions& target) {
  TRY_ASSIGN(const auto plan, plan_target(tool, name, manifest, flags, timeout, target));
  if (plan.operations.empty()) return base::ok();
  model::ApplyContext context;
  context.txnid = model::TxnId::draw(tool.loop().random());
  context.change = model::ChangeId::draw(tool.loop().random());
  auto map = model::apply(nullptr, plan.operations, context);
  return map ? base::ok() : base::fail(std::move(map).error().wrap("table " + name));
}

}  // namespace cantle::backup
