// table create | list | show | set | drop, and the METADATA file as text.
#include <algorithm>
#include <bit>
#include <cstdio>
#include <set>

#include "cmd/zkctl/await_drop.h"
#include "cmd/zkctl/create/defaults.h"
#include "cmd/zkctl/group.h"
#include "cmd/zkctl/reach.h"
#include "cmd/zkctl/redis_upgrade.h"
#include "cmd/zkctl/txn_drain.h"
#include "cmd/zkctl/undrop/command.h"
#include "cmd/zkctl/verbs.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/cli/escaped_keys.h"
#include "lib/common/daemon/duration.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/cluster/timelines.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/common/model/map/table_match.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/restore_marker.h"
#include "lib/common/model/space/point.h"
#include "lib/control/route/goals.h"
#include "lib/control/route/sizing.h"

namespace cantle::zkctl {

using base::Code;
using base::fail;
using model::ServerId;

namespace {

constexpr uint32_t kBucketsDefault = 16;

base::Result<model::Keyspace> parse_keyspace(const std::string& word) {
  const auto keyspace = model::parse_keyspace(word);
  if (!keyspace) return fail(Code::usage, "keyspace '" + word + "' " + keyspace.error().text);
  return *keyspace;
}

base::Result<model::Replication> parse_replication(const std::string& word) {
  if (word == "push") return model::Replication::push;
  if (word == "quorum") return model::Replication::quorum;
  return fail(Code::usage, "replication '" + word + "' is neither push nor quorum");
}

// Earlier releases read a TTL with several units as "never".
std::string with_single_unit(uint64_t ms) {
  for (const auto& [size, unit] :
       {std::pair<uint64_t, const char*>{86'400'000, "d"}, {3'600'000, "h"}, {60'000, "m"}, {1000, "s"}})
    if (ms % size == 0) return std::to_string(ms / size) + unit;
  return std::to_string(ms) + "ms";
}

// Durations are stored in a form that every release can read: seconds as plain numbers, and a TTL with one unit.
base::Result<std::string> stored_value(const std::string& option, const std::string& value) {
  using Kind = model::OptionValues::Kind;
  const auto* row = model::find_option(option);
  if (row == nullptr) return value;
  // With a wrong unit, these two delete records early or let deleted ones return. 0 turns them off.
  if ((row->values.kind == Kind::ttl || option == "tombstone_grace") && value != "0")
    TRY(daemon::require_unit(option, value));
  if (row->values.kind == Kind::ttl && !model::validate_option(option, value))
    if (const auto ms = model::parse_ttl_option(value)) return with_single_unit(*ms);
  if (row->values.kind != Kind::seconds || model::validate_option(option, value))
    return model::with_current_redis_format(option, value);
  const auto time = daemon::parse_duration(value);
  if (!time || *time % std::chrono::seconds(1) != base::Duration::zero())
    return fail(Code::invalid, "option " + option + " must be a whole number of seconds, such as 90, 5m or 2d, not " +
                                   base::excerpt(value));
  return std::to_string(*time / std::chrono::seconds(1));
}

}  // namespace

base::Result<std::vector<route::Candidate>> candidates(Tool& tool, base::Duration timeout) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::map<ServerId, uint64_t> assignments;
  TRY_ASSIGN(const auto maps, tool.readable_maps(timeout));
  for (const auto& map : maps) {
    for (const auto& partition : map->partitions)
      for (const auto& a : partition.assignments) assignments[a.server]++;
  }
  std::vector<route::Candidate> list;
  for (const auto& [id, node] : nodes) {
    if (!node.live_partd() || node.active->readonly) continue;
    if (route::unfit_for_placement(node.active->verdict)) continue;
    if (!node.takes_replicas()) continue;  // this includes one that was removed but still runs
    const auto& info = *node.info;
    const auto status = tool.status_of(id, "", std::max<base::Duration>(std::chrono::seconds(2), timeout / 15));
    if (!status && status.error().code == Code::denied) return fail(status.error());
    if (!status) {  // registered, but it does not answer
      base::log(base::Level::warn, "server-skipped", {{"server", id.name}, {"error", to_string(status.error())}});
      continue;
    }
    list.push_back({id, info.rack, info.weight, assignments[id], status_count(*status, "disk_free_bytes").value_or(0),
                    node.host, node.active->verdict.slow});
  }
  return list;
}

namespace {

// By count only: a new table has no bytes.
base::Result<route::ClusterLoad> cluster_load(Tool& tool, base::Duration timeout) {
  TRY_ASSIGN(const auto maps, tool.readable_maps(timeout));
  return route::ClusterLoad(maps, std::nullopt);
}

route::Placement placement_of(const model::ops::CreateTable& op) {
  const auto it = op.options.find(model::kPlacementOption);
  return route::placement_named(it != op.options.end() ? it->second : "");
}

std::vector<std::string> leader_racks_of(const model::ops::CreateTable& op) {
  model::Metadata map;
  map.options = op.options;
  return model::leader_racks(map);
}

base::Result<std::vector<ServerId>> choose_servers(Tool& tool, const TableCreateFlags& flags,
                                                   const std::vector<std::string>& leader_racks,
                                                   base::Duration timeout) {
  TRY_ASSIGN(const auto named, parse_servers(flags.servers));
  if (named.empty()) {
    TRY_ASSIGN(auto list, candidates(tool, timeout));
    for (auto& c : list) c.in_leader_rack = std::ranges::count(leader_racks, c.rack) != 0;
    auto chosen = route::place(std::move(list), flags.replicas);
    if (!chosen) chosen.error().text += ", start those that are down, or lower --replicas";
    return chosen;
  }
  if (named.size() != flags.replicas)
    return fail(Code::usage, "--servers names " + std::to_string(named.size()) + " servers, --replicas is " +
                                 std::to_string(flags.replicas));
  TRY_ASSIGN(const auto nodes, tool.nodes());
  for (const auto& id : named) {
    const auto it = nodes.find(id);
    if (it == nodes.end() || !it->second.live_partd())
      return fail(Code::not_found, "no partition server " + id.name + " is registered");
  }
  return named;
}

// The keys between the partitions, in order.
base::Result<std::vector<std::string>> read_points(const std::string& path, bool escaped, size_t dimensions) {
  std::vector<std::string> points;
  if (path.empty()) return points;
  const auto status = daemon::read_lines(path, 3 * model::kKeyMax, [&](std::string_view line) -> base::Status {
    if (!escaped) TRY(cli::refuse_escaped_binary(line));
    TRY_ASSIGN(const auto key, escaped ? base::unescape(line) : std::string(line));
    if (key.size() > model::kKeyMax)
      return fail(Code::usage, "the key exceeds the limit of " + std::to_string(model::kKeyMax) + " bytes");
    if (dimensions == 0 && !points.empty() && key <= points.back())
      return fail(Code::usage, std::string("the key must sort after the previous one; ") +
                                   (escaped ? "order the keys by their decoded bytes" : "use LC_ALL=C sort -u"));
    if (points.size() + 1 == model::kPartitionsAtCreation)
      return fail(Code::usage,
                  "too many partitions for a new table (limit " + std::to_string(model::kPartitionsAtCreation) + ")");
    TRY_ASSIGN(points.emplace_back(), dimensions != 0 ? model::parse_point_code(dimensions, key) : key);
    return base::ok();
  });
  if (!status) return fail(Code::usage, "--points: " + status.error().text);
  std::sort(points.begin(), points.end());  // users cannot be expected to list points in Z order
  points.erase(std::unique(points.begin(), points.end()), points.end());
  return points;
}

base::Result<uint32_t> initial_buckets(Tool& tool, const TableCreateFlags& flags, const model::ops::CreateTable& op) {
  if (flags.buckets != 0) return flags.buckets;
  model::Metadata map;
  map.options = op.options;
  const uint64_t per_server = model::number_option(map, model::kBucketsPerServerOption);
  if (per_server == 0) return kBucketsDefault;
  TRY(model::validate_option(model::kBucketsPerServerOption, map.options.at(model::kBucketsPerServerOption)));
  TRY_ASSIGN(const auto cluster, tool.open<client::Rebalancer>());
  TRY_ASSIGN(const auto servers, cluster->servers());
  return static_cast<uint32_t>(route::buckets_for(route::count_members(servers), per_server));
}

// Returns the partition boundaries, and adds the options that the keyspace needs.
base::Result<std::vector<std::string>> lay_out_keyspace(Tool& tool, const TableCreateFlags& flags,
                                                        model::ops::CreateTable& op) {
  if (flags.boundaries) return *flags.boundaries;
  if (op.keyspace != model::Keyspace::hash) {
    if (flags.buckets != 0 || !flags.hash.empty())
      return fail(Code::usage, "--buckets and --hash need --keyspace hash");
    return read_points(flags.points, flags.escaped, model::dimensions(op.keyspace));
  }
  if (!flags.points.empty()) return fail(Code::usage, "--points is for range tables; use --buckets for a hash table");
  TRY_ASSIGN(const uint32_t buckets, initial_buckets(tool, flags, op));
  if (!std::has_single_bit(buckets))
    return fail(Code::usage, "--buckets must be a power of two, such as " + std::to_string(std::bit_floor(buckets)) +
                                 " or " + std::to_string(std::bit_ceil(buckets)));
  auto& hash = op.options[std::string(model::kHashOption)];
  if (hash.empty()) hash = flags.hash.empty() ? model::default_option(model::kHashOption) : flags.hash;
  if (!flags.hash.empty() && flags.hash != hash) return fail(Code::usage, "--hash and --option hash disagree");
  if (auto valid = model::validate_option(model::kHashOption, hash); !valid)
    return fail(Code::usage, valid.error().text);
  op.options.try_emplace("min_partitions", std::to_string(buckets));
  return model::bucket_boundaries(buckets);
}

base::Result<model::ops::CreateTable> make_operation(Tool& tool, const TableCreateFlags& flags) {
  model::ops::CreateTable op;
  op.name = flags.name;
  op.table = model::TableUuid::draw(tool.random());
  TRY_ASSIGN(op.keyspace, parse_keyspace(flags.keyspace));
  TRY_ASSIGN(op.replication, parse_replication(flags.replication));
  op.replicas = flags.replicas;
  if (op.replication == model::Replication::quorum && !flags.has_replication && flags.group.empty() &&
      (op.replicas % 2 == 0 || op.replicas > 7))
    return fail(Code::invalid, "a quorum table must have 1, 3, 5 or 7 replicas, not " + std::to_string(op.replicas) +
                                   "; change --replicas, or pass --replication push");
  for (const auto& [name, value] : flags.stored_options) op.options[name] = model::with_current_redis_format(name, value);
  for (const auto& word : flags.options) {
    const auto equals = word.find('=');
    if (equals == std::string::npos) return fail(Code::usage, "--option must be NAME=VALUE, not " + word);
    const auto name = word.substr(0, equals);
    TRY_ASSIGN(op.options[name], stored_value(name, word.substr(equals + 1)));
  }
  if (op.options.contains(route::kGroupOption) || op.options.contains(route::kGroupRankOption))
    return fail(Code::usage, "use --group to create a table in a distribution group");
  if (flags.group.empty()) return op;
  if (auto valid = model::validate_option(route::kGroupOption, flags.group); !valid)
    return fail(Code::usage, valid.error().text);
  op.options[route::kGroupOption] = flags.group;
  op.options[route::kGroupRankOption] = route::next_group_rank({});
  return op;
}

base::Status add_partitions(Tool& tool, const TableCreateFlags& flags, const std::vector<ServerId>& servers,
                            model::ops::CreateTable& op) {
  TRY_ASSIGN(const auto points, lay_out_keyspace(tool, flags, op));
  for (size_t i = 0; i <= points.size(); ++i) {
    model::ops::NewPartition p;
    p.id = model::PartitionId::draw(tool.random());
    if (i > 0) p.interval.begin = points[i - 1];
    if (i < points.size()) p.interval.end = points[i];
    // Each in turn has the lowest slot, which leads if nothing speaks against it.
    for (size_t slot = 0; slot < servers.size(); ++slot)
      p.assignments.push_back({servers[(slot + i) % servers.size()], model::AssignmentId::draw(tool.random())});
    op.partitions.push_back(std::move(p));
  }
  return base::ok();
}

// Spreads the partitions of a new table over all usable servers. Returns the servers that got any.
base::Result<std::vector<ServerId>> spread_buckets(Tool& tool, model::ops::CreateTable& op, base::Duration timeout) {
  TRY_ASSIGN(auto nodes, tool.nodes());
  TRY_ASSIGN(const auto usable, candidates(tool, timeout));
  std::vector<route::Server> servers;
  for (const auto& c : usable) {
    servers.push_back({c.id, c.rack, c.host, c.weight, nodes[c.id].info.value_or(coord::NodeInfo{}).number.value});
    servers.back().verdict.slow = c.slow;
  }
  const route::Policy policy{.replicas = op.replicas,
                             .placement = placement_of(op),
                             .seed = base::crc32c(op.name),
                             .leader_racks = leader_racks_of(op)};
  TRY_ASSIGN(const auto load, cluster_load(tool, timeout));
  TRY_ASSIGN(const auto rows,
             route::place_new_table(std::move(servers), op.partitions.size(), policy, load.background(op.table)));
  std::set<ServerId> used;
  for (size_t i = 0; i < rows.size(); ++i) {
    for (size_t slot = 0; slot < op.replicas; ++slot) op.partitions[i].assignments[slot].server = rows[i][slot];
    used.insert(rows[i].begin(), rows[i].end());
  }
  return std::vector(used.begin(), used.end());
}

// Adds the partitions of a new table. Returns their live servers.
base::Result<std::vector<ServerId>> lay_out(Tool& tool, const TableCreateFlags& flags, model::ops::CreateTable& op,
                                            base::Duration timeout) {
  TRY_ASSIGN(const auto groups, tool.open<client::Groups>());
  TRY_ASSIGN(const auto members, groups->members(flags.group));
  if (members.empty()) {
    if (flags.grows) add_growth_options(flags, op);
    TRY_ASSIGN(auto servers, choose_servers(tool, flags, leader_racks_of(op), timeout));
    auto slots = servers;
    if (flags.servers.empty() && op.replication == model::Replication::quorum) {
      TRY_ASSIGN(const auto load, cluster_load(tool, timeout));
      std::ranges::stable_sort(slots, {}, [&](const ServerId& id) { return load.on(id).leaders; });
    }
    TRY(add_partitions(tool, flags, slots, op));
    const bool planned = op.keyspace == model::Keyspace::hash || placement_of(op) == route::Placement::copysets;
    if (planned && flags.servers.empty()) return spread_buckets(tool, op, timeout);
    return servers;
  }
  TRY(adopt_layout(tool, flags, members, op));
  TRY_ASSIGN(auto nodes, tool.nodes());
  std::set<ServerId> used;
  for (const auto& p : op.partitions)
    for (const auto& a : p.assignments)
      if (nodes[a.server].live()) used.insert(a.server);
  return std::vector(used.begin(), used.end());
}

// Without stored preferences, the servers that learn of the table first win most elections.
model::ops::SetGoals prefer_first_servers(const model::ops::CreateTable& op) {
  model::ops::SetGoals preferences;
  for (const auto& p : op.partitions) {
    route::ServerIds servers;
    for (const auto& a : p.assignments) servers.push_back(a.server);
    preferences.goals.push_back({p.id, servers, servers.front()});
  }
  return preferences;
}

// The servers that have not yet taken up the table; those that died meanwhile are not waited for.
std::vector<ServerId> not_serving(Tool& tool, const std::string& table, const std::vector<ServerId>& servers) {
  std::vector<ServerId> missing;
  for (const auto& id : servers) {
    if (tool.interrupted()) {
      missing.push_back(id);
      continue;
    }
    const auto status = tool.status_of(id, table, std::chrono::seconds(2));
    const bool serves = status && std::any_of(status->tables.begin(), status->tables.end(), [&](const auto& t) {
                          return t.name == table && !t.partitions.empty() &&
                                 std::all_of(t.partitions.begin(), t.partitions.end(),
                                             [](const auto& p) { return p.state == "serving"; });
                        });
    if (!serves) missing.push_back(id);
  }
  return missing;
}

base::Status wait_until_served(Tool& tool, const std::string& table, const std::vector<ServerId>& servers,
                               base::Duration timeout) {
  const auto deadline = tool.loop().refresh_now() + timeout;
  for (;;) {
    const auto asked = tool.loop().refresh_now();
    const auto missing = not_serving(tool, table, servers);
    if (missing.empty()) return base::ok();
    if (tool.loop().refresh_now() >= deadline || tool.interrupted())
      return fail(Code::catching_up, (tool.interrupted() ? "detached; table " : "table ") + table +
                                         " was created but is not yet served by " + join(missing, ", "));
    // The status of thousands of partitions is expensive, and the servers need the time for their elections.
    const auto pause = std::clamp<base::Duration>(4 * (tool.loop().now() - asked), std::chrono::milliseconds(20),
                                                  std::chrono::seconds(2));
    tool.pause(pause);
  }
}

// A dropped table keeps its name until its live servers have released their replicas, usually well under a second.
base::Status wait_for_free_name(Tool& tool, const std::string& name, base::Duration timeout) {
  const auto deadline = tool.loop().refresh_now() + timeout;
  for (;;) {
    const auto table = tool.table(name);
    if (!table && table.error().code == Code::no_such_table) return base::ok();
    if (!table) return fail(table.error());
    if (!table->config->dropped) return fail(Code::exists, "table " + name + " already exists");
    if (tool.loop().refresh_now() >= deadline)
      return fail(Code::exists, "dropped table " + name + " is still being removed; check zkctl status and retry");
    tool.loop().run_for(std::chrono::milliseconds(20), [] { return false; });
  }
}

// By default all that live keep a new table's map. When most of those there are do not, that is not what anybody wants.
base::Status enough_metadata_servers(Tool& tool) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::vector<ServerId> live, down;
  for (const auto& [id, node] : nodes)
    if (node.info && node.info->role == coord::Role::mdserver && !node.info->dead)
      (node.live() ? live : down).push_back(id);
  if (down.empty()) return base::ok();
  const auto text = std::to_string(live.size()) + " of " + std::to_string(live.size() + down.size()) +
                    " metadata servers" + (live.size() == 1 ? " is live" : " are live");
  if (live.size() <= down.size())
    return fail(Code::unavailable,
                text + " (down: " + join(down) +
                    "); choose servers with --metadata-servers, or mark lost servers with zkctl node dead");
  std::fprintf(stderr, "zkctl: %s; %s will not store the partition map until added with zkctl md join\n", text.c_str(),
               join(down).c_str());
  return base::ok();
}

base::Result<int> create_new(Tool& tool, const TableCreateFlags& flags, bool quiet = false,
                             const std::vector<model::Operation>& more = {}) {
  if (auto valid = model::validate_table_name(flags.name); !valid) return fail(Code::usage, valid.error().text);
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto metadata_servers, parse_servers(flags.metadata_servers));
  TRY(wait_for_free_name(tool, flags.name, timeout));
  if (metadata_servers.empty()) TRY(enough_metadata_servers(tool));
  TRY_ASSIGN(auto op, make_operation(tool, flags));
  TRY_ASSIGN(const auto servers, lay_out(tool, flags, op, timeout));
  if (flags.dry_run) {
    daemon::print_object(tool.format(), {{"table", flags.name}, {"servers", join(servers)}});
    return daemon::kExitDone;
  }
  TRY_ASSIGN(const auto timelines, tool.open<client::Timelines>(timeout));
  TRY(timelines->prepare_new(op));
  client::ChangeSpec spec{.table = flags.name, .operations = {op}, .metadata_servers = metadata_servers};
  if (op.keyspace == model::Keyspace::hash && op.replication == model::Replication::quorum)
    spec.operations.emplace_back(prefer_first_servers(op));
  spec.operations.insert(spec.operations.end(), more.begin(), more.end());
  TRY_ASSIGN(const auto reply, tool.change(std::move(spec), timeout));
  if (flags.grows || flags.has_replicas) record_replica_choice(tool, flags, op);
  if (!quiet)
    daemon::print_object(tool.format(), {{"table", flags.name},
                                         {"uuid", to_string(op.table)},
                                         {"servers", join(servers)},
                                         {"txnseq", reply.txnseq.value}});
  if (!flags.no_wait) TRY(wait_until_served(tool, flags.name, servers, timeout));
  return daemon::kExitDone;
}

// Prints what `table create` would have, and waits for the table's live servers.
base::Result<int> use_existing(Tool& tool, const TableCreateFlags& given, const TableCreateFlags& flags,
                               const model::Metadata& map, base::Duration timeout) {
  TRY_ASSIGN(const auto wanted, make_operation(tool, flags));
  if ((flags.has_keyspace && wanted.keyspace != map.keyspace) ||
      (flags.has_replication && wanted.replication != map.replication))
    return fail(Code::exists, "table " + map.name + " already exists as a " + std::string(to_string(map.replication)) +
                                  " table with keyspace " + std::string(to_string(map.keyspace)) +
                                  ", which cannot be changed; use another name");
  auto options = given.options;
  if (!given.hash.empty()) options.push_back(std::string(model::kHashOption) + "=" + given.hash);
  if (!given.group.empty()) options.push_back(std::string(route::kGroupOption) + "=" + given.group);
  TRY(model::check_same_settings(map, given.has_replicas ? given.replicas : 0, options));
  std::set<ServerId> used;
  for (const auto& p : map.partitions)
    for (const auto& a : p.assignments) used.insert(a.server);
  std::vector servers(used.begin(), used.end());
  daemon::print_object(
      tool.format(),
      {{"table", map.name}, {"uuid", to_string(map.table)}, {"servers", join(servers)}, {"txnseq", map.txnseq.value}});
  // Only a table that another command has just created can be waiting for its servers.
  if (flags.no_wait || flags.dry_run || map.txnseq.value > 1) return daemon::kExitDone;
  TRY_ASSIGN(auto nodes, tool.nodes());
  std::erase_if(servers, [&](const ServerId& id) { return !nodes[id].live(); });
  TRY(wait_until_served(tool, map.name, servers, timeout));
  return daemon::kExitDone;
}

}  // namespace

base::Status create_quietly(Tool& tool, const TableCreateFlags& flags, const std::vector<model::Operation>& more) {
  TRY(create_new(tool, flags, true, more));
  return base::ok();
}

base::Result<int> table_create(Tool& tool, const TableCreateFlags& given) {
  TRY_ASSIGN(const auto flags, with_table_defaults(tool, given));
  for (const auto& word : flags.options)
    if (const auto name = word.substr(0, word.find('=')); model::is_system_setting(name))
      return fail(Code::invalid, "unknown table option " + name + "; see zkctl table show");
  auto created = create_new(tool, flags);
  if (created || !flags.if_not_exists) return created;
  if (created.error().code != Code::exists && created.error().code != Code::conflict) return created;
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  const auto map = tool.map(flags.name, timeout);
  if (!map && map.error().code != Code::no_such_table) return fail(map.error());
  return map && !(*map)->dropped ? use_existing(tool, given, flags, **map, timeout) : created;
}

base::Result<int> table_list(Tool& tool, const NoFlags&) {
  TRY_ASSIGN(const auto tables, tool.tables());
  daemon::Printer out(tool.format(),
                      {"table", "keyspace", "replication", "replicas", "state", "txnseq", "metadata_servers"});
  for (const auto& t : tables) {
    if (!t.config) {
      out.row({t.name.empty() ? t.distribution : t.name, daemon::Missing{}, daemon::Missing{}, daemon::Missing{},
               "damaged", daemon::Missing{}, daemon::Missing{}});
      continue;
    }
    out.row({t.name, to_string(t.config->keyspace), to_string(t.config->replication), t.config->replicas,
             t.config->dropped ? "dropped" : "active", t.config->metadata_txnseq.value,
             join(t.config->metadata_servers)});
  }
  return daemon::kExitDone;
}

namespace {

void assignment_json(daemon::Json& j, const model::Assignment& a) {
  j.object().member("server", a.server.name).member("slot", a.slot).member("assignment", to_string(a.id));
  j.member("state", name_of(a.state)).member("since", a.since.value).key("source");
  a.source.none() ? j.null() : j.text(to_string(a.source));
  j.end();
}

void assignments_json(daemon::Json& j, const std::vector<model::Assignment>& list) {
  j.key("assignments").array();
  for (const auto& a : list) assignment_json(j, a);
  j.end();
}

void child_json(daemon::Json& j, std::string_view name, const model::Child& child) {
  j.key(name).object().member("partition", to_string(child.id)).member("region", child.region.value);
  assignments_json(j, child.assignments);
  j.end();
}

void partition_json(daemon::Json& j, const model::Partition& p) {
  j.object().member("partition", to_string(p.id)).member("region", p.region.value);
  j.bytes("begin", p.interval.begin).bytes("end", p.interval.end).member("state", name_of(p.state));
  j.member("min_txnseq", p.min_txnseq.value);
  assignments_json(j, p.assignments);
  if (p.split) {
    j.key("split").object().member("attempt", to_string(p.split->attempt)).bytes("point", p.split->point);
    j.member("phase", p.split->phase == model::SplitPhase::barrier ? "barrier" : "filling")
        .member("since", p.split->since.value);
    child_json(j, "low", p.split->low);
    child_json(j, "high", p.split->high);
    j.end();
  }
  if (p.merge) {
    j.key("merge").object().member("attempt", to_string(p.merge->attempt));
    j.member("low", to_string(p.merge->low)).member("high", to_string(p.merge->high));
    j.member("since", p.merge->since.value);
    child_json(j, "target", p.merge->target);
    j.end();
  }
  j.key("moves").array();
  for (const auto& m : p.moves)
    j.object()
        .member("attempt", to_string(m.attempt))
        .member("from", to_string(m.from))
        .member("to", to_string(m.to))
        .member("from_dead", m.from_dead)
        .member("cancelled", m.cancelled.value != 0)
        .member("since", m.since.value)
        .end();
  j.end().end();
}

std::string metadata_json(const model::Metadata& m, const model::TableConfig& config) {
  daemon::Json j;
  j.object().member("table", m.name).member("uuid", to_string(m.table)).member("keyspace", to_string(m.keyspace));
  j.member("replication", to_string(m.replication)).member("replicas", m.replicas).member("format", m.format);
  j.member("txnid", to_string(m.txnid)).member("txnseq", m.txnseq.value).member("prev_txnid", to_string(m.prev_txnid));
  j.member("prev_hash", base::to_hex(m.prev_hash))
      .member("hash", base::to_hex(config.metadata_hash))
      .member("dropped", m.dropped);
  j.member("timeline", model::timeline_of(m).value);
  j.texts("metadata_servers", config.metadata_servers, &ServerId::name).key("options").object();
  for (const auto& [name, value] : m.options) j.member(name, value);
  j.end().key("partitions").array();
  for (const auto& p : m.partitions) partition_json(j, p);
  j.end().key("ended").array();
  for (const auto& e : m.ended) {
    j.object().member("partition", to_string(e.id)).member("region", e.region.value).bytes("begin", e.interval.begin);
    j.bytes("end", e.interval.end).member("attempt", to_string(e.attempt));
    if (e.was_merged())
      j.member("into", to_string(e.into));
    else
      j.bytes("point", e.point).member("low", to_string(e.low)).member("high", to_string(e.high));
    j.member("at", e.at.value).end();
  }
  return j.end().end().str();
}

std::string servers_text(const std::vector<model::Assignment>& assignments) {
  std::string text;
  for (const auto& a : assignments) {
    text.append(text.empty() ? "" : " ").append(a.server.name);
    if (a.state != model::AssignmentState::available) text.append("(").append(name_of(a.state)).append(")");
  }
  return text;
}

void print_partition(const model::KeyMapping& mapping, const model::Partition& p) {
  daemon::print_line("partition " + to_string(p.id) + "  region " + to_string(p.region) + "  " +
                     mapping.describe(p.interval) + "  " + std::string(name_of(p.state)) + "  since " +
                     to_string(p.min_txnseq));
  for (const auto& a : p.assignments)
    daemon::print_line("  slot " + std::to_string(a.slot) + "  " + a.server.name + "  " +
                       std::string(name_of(a.state)) + "  " + to_string(a.id));
  if (p.split) {
    daemon::print_line("  split " + to_string(p.split->attempt) + " at \"" + base::escape(p.split->point) + "\", " +
                       (p.split->phase == model::SplitPhase::barrier ? "barrier" : "filling") + ", since " +
                       to_string(p.split->since));
    for (const auto* child : {&p.split->low, &p.split->high})
      daemon::print_line(std::string("    ") + (child == &p.split->low ? "low  " : "high ") + to_string(child->id) +
                         "  region " + to_string(child->region) + "  " + servers_text(child->assignments));
  }
  if (p.merge)
    daemon::print_line("  merge " + to_string(p.merge->attempt) + " of " + to_string(p.merge->low) + " and " +
                       to_string(p.merge->high) + " into " + to_string(p.merge->target.id) + "  region " +
                       to_string(p.merge->target.region) + "  " + servers_text(p.merge->target.assignments) +
                       ", since " + to_string(p.merge->since));
  for (const auto& m : p.moves)
    daemon::print_line("  move " + to_string(m.attempt) + "  " + to_string(m.from) + " -> " + to_string(m.to) +
                       (m.from_dead ? "  (the source is dead)" : "") + "  since " + to_string(m.since));
}

}  // namespace

base::Result<int> cat_metadata(Tool& tool, const std::string& name) {
  TRY_ASSIGN(const auto table, tool.table(name));
  TRY_ASSIGN(const auto map, tool.map(name, std::chrono::seconds(10)));
  if (tool.format() == daemon::Format::json) {
    daemon::print_line(metadata_json(*map, *table.config));
    return daemon::kExitDone;
  }
  daemon::print_line("table " + map->name + "  " + to_string(map->table) + (map->dropped ? "  dropped" : ""));
  daemon::print_line("txnseq " + to_string(map->txnseq) + "  txnid " + to_string(map->txnid) + "  previous " +
                     to_string(map->prev_txnid));
  for (const auto& p : map->partitions) print_partition(model::key_mapping(*map), p);
  for (const auto& e : map->ended)
    daemon::print_line("ended " + to_string(e.id) + "  region " + to_string(e.region) + "  at txnseq " +
                       to_string(e.at) + "  into " +
                       (e.was_merged() ? to_string(e.into) : to_string(e.low) + " " + to_string(e.high)));
  return daemon::kExitDone;
}

base::Result<int> table_show(Tool& tool, const TableFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto table, tool.table(flags.name));
  TRY_ASSIGN(const auto map, tool.map(flags.name, timeout));
  if (tool.format() == daemon::Format::json) {
    daemon::print_line(metadata_json(*map, *table.config));
    return daemon::kExitDone;
  }
  std::vector<std::pair<std::string, daemon::Cell>> members{{"table", flags.name},
                                                            {"uuid", to_string(map->table)},
                                                            {"keyspace", to_string(map->keyspace)},
                                                            {"replication", to_string(map->replication)},
                                                            {"replicas", map->replicas},
                                                            {"state", map->dropped ? "dropped" : "active"},
                                                            {"txnseq", map->txnseq.value},
                                                            {"txnid", to_string(map->txnid)},
                                                            {"metadata_servers", join(table.config->metadata_servers)},
                                                            {"partitions", map->partitions.size()}};
  for (const auto& row : model::table_options())
    if (const std::string with(row.extras.shown_with); with.empty() || map->options.contains(with))
      members.emplace_back(std::string(row.name), model::option(*map, row.name));
  members.emplace_back("timeline", model::timeline_of(*map).value);
  daemon::print_object(tool.format(), members);
  return daemon::kExitDone;
}

base::Result<int> table_set(Tool& tool, const TableSetFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout.empty() ? "15s" : flags.timeout));
  if (flags.value.empty() != flags.fallback) return fail(Code::usage, "give either a value or --default");
  TRY(tool.table(flags.name));
  model::ops::SetOption op{flags.option, std::nullopt};
  if (!flags.fallback) {
    TRY_ASSIGN(op.value, stored_value(flags.option, flags.value));
    TRY(model::validate_option(flags.option, *op.value));
  }
  if (flags.fallback && flags.option == model::kRestoringOption)
    TRY(undrop::accept_incomplete(tool, flags.name, timeout));
  const bool redis = flags.option == model::kRedisFormatOption;
  if (redis && model::is_paged_redis_format(flags.value))
    TRY(prepare_redis_upgrade(tool, flags.name, timeout));
  TRY_ASSIGN(auto spec, option_change(tool, flags.name, op));
  TRY_ASSIGN(const auto reply, tool.change(std::move(spec), timeout));
  daemon::print_object(tool.format(), {{"table", flags.name},
                                       {"option", flags.option},
                                       {"value", op.value.value_or(model::default_option(flags.option))},
                                       {"txnseq", reply.txnseq.value}});
  return daemon::kExitDone;
}

namespace {

base::Error other_table(const std::string& name, const model::TableUuid& uuid) {
  return {Code::no_such_table, "table " + name + " with UUID " + to_string(uuid) + " does not exist"};
}

// With a UUID, the change is based on a map of that table, so it cannot apply to another with the same name.
base::Result<model::MdChangeReply> commit_drop(Tool& tool, const std::string& name,
                                               const std::optional<model::TableUuid>& uuid, base::Duration timeout) {
  client::ChangeSpec spec{name, {model::ops::DropTable{true}}};
  if (!uuid) return tool.change(std::move(spec), timeout);
  for (const auto deadline = tool.loop().refresh_now() + timeout;;) {
    TRY_ASSIGN(const auto map, tool.map(name, timeout));
    if (map->table != *uuid || map->dropped) return fail(other_table(name, *uuid));
    spec.base = map->txnid;
    auto dropped = tool.change(spec, timeout);
    if (dropped || dropped.error().code != Code::conflict || tool.loop().refresh_now() >= deadline) return dropped;
  }
}

}  // namespace

base::Result<int> table_drop(Tool& tool, const TableDropFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  std::optional<model::TableUuid> uuid;
  if (!flags.uuid.empty()) {
    const auto parsed = model::parse_id<model::TableUuid>(flags.uuid);
    if (!parsed) return fail(Code::usage, "--uuid must be 32 hexadecimal digits, as zkctl table show prints them");
    uuid = *parsed;
  }
  TRY_ASSIGN(const auto table, tool.table(flags.name));
  if (uuid && (table.config->table_uuid != *uuid || table.config->dropped)) return fail(other_table(flags.name, *uuid));
  if (!flags.accept_loss)
    return fail(daemon::unsafe("dropping " + flags.name + " deletes all its records", "--accept-loss"));
  const auto finish = uuid ? require_finished_transactions : finish_transactions;
  TRY_ASSIGN(const auto drained_until, finish(tool, flags.name, timeout, flags.force));
  auto dropped = commit_drop(tool, flags.name, uuid, timeout);
  const bool drained =
      (dropped || dropped.error().code == Code::outcome_unknown) && confirm_drained(tool, flags.name, drained_until);
  TRY_ASSIGN(const auto reply, std::move(dropped));
  await_drop(tool, flags.name, reply.table_uuid, reply.txnseq);
  daemon::print_object(tool.format(), {{"table", flags.name},
                                       {"uuid", to_string(reply.table_uuid)},
                                       {"state", "dropped"},
                                       {"txnseq", reply.txnseq.value},
                                       {"transactions_finished", drained}});
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl
