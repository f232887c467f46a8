// Each action follows its procedure in cantle-operations(7), and tells the model of the losses that the commands
// report. It returns false if it does not apply or was refused for a good reason.
//
// To extend the drill:
// * An action is a function and a row of `kActions` in `test/drill/actions.cc`. Run its commands with `Shell::perform`,
//   which injects the faults. Call `Model::lose` only for a loss that the command printed or had the operator confirm.
// * A workload goes in `test/drill/workload.cc`. Register its writes with the model, and decode them in
//   `Workload::decode`.
// * A fault of the environment is a method of `World` that an action calls, such as `set_sync_time`. Implement it in
//   `test/sim/drill/drill_test.cc` and in `test/drill/main.cc`.
#include "test/drill/actions.h"

#include <absl/strings/escaping.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "cmd/partc-backup/backup/time_text.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/timeline.h"
#include "lib/redis/head.h"
#include "test/drill/drill.h"
#include "test/drill/runner.h"

namespace cantle::drill {
namespace {

using daemon::kExitConflict, daemon::kExitFindings, daemon::kExitNotThere, daemon::kExitUnsafe;

Site draw_site(Drill& d) { return d.random.chance(0.8) ? d.primary() : d.standby(); }

// --- Services

Command mirror_command(Drill& d) {
  return {1,
          "partc mirror run store/mirror --job mirror --max-age 15s --interval 500ms --from " +
              d.world.client_flags(0).coord,
          true};
}

std::string archive_job(Site site) { return "archive-" + kSiteNames[site]; }
Command archive_command(Site site) {
  return {site, "partc archive store/" + archive_job(site) + " --job " + archive_job(site) + " --interval 700ms", true};
}

Output run_once(Drill& d, const std::string& service, const Command& command, const std::string& flags,
                const Shell::Statuses& expected) {
  const bool was_started = d.shell.stop_service(service);
  auto output = d.shell.perform({command.site, command.line + " --once" + flags, true}, expected);
  if (was_started) d.shell.start_service(service, command);
  return output;
}

bool restart_service(Drill& d) {
  const Site site = draw_site(d);
  const bool mirror = d.random.chance(0.5);
  const auto name = mirror ? "mirror" : archive_job(site);
  if (!d.shell.stop_service(name) || d.random.chance(0.5))
    d.shell.start_service(name, mirror ? mirror_command(d) : archive_command(site));
  return true;
}

// --- Tables

client::MapPtr find_map(Drill& d, Site site, const std::string& table) {
  for (const auto& map : d.clients(site).maps())
    if (map->name == table) return map;
  return nullptr;
}

void create_table(Drill& d, Site site, const std::string& table) {
  auto line = "zkctl table create " + table + " --if-not-exists --replication quorum";
  if (d.random.chance(0.3)) line += " --replicas 1";
  const bool hashed = d.random.chance(0.3) || table == kRedisTable, scales_out = d.random.chance(0.5);
  if (hashed) line += " --keyspace hash --buckets 2";
  if (table == kRedisTable) line += " --option redis_format=4";
  if (!scales_out) line += " --option placement=spread --option split_bytes_max=0";
  if (hashed) line += scales_out ? " --hash slots" : " --hash murmur3";
  d.shell.perform({site, line});
  count("tables with copysets", scales_out ? 1 : 0);
  count("tables with hash slots", scales_out && hashed ? 1 : 0);
}

// Writes in other tables whose transaction also wrote to `table`.
void lose_other_parts(Drill& d, Site site, const std::string& table, WallMs at, WallMs sent_until) {
  for (const auto& other : kTableNames)
    d.model.lose(site, other, at, [&](WriteId id) {
      return d.model.write(id ^ 1).table == table && d.model.write(id).sent <= sent_until;
    });
}

void drop_table(Drill& d, Site site, const std::string& table) {
  const auto map = find_map(d, site, table);
  if (!map) return;
  const auto began = d.now();
  const auto output = d.shell.perform({site, "zkctl table drop " + table + " --accept-loss"}, {0}, [&] {
    const auto current = find_map(d, site, table);
    return !current || current->table != map->table;
  });
  d.clients(site).settle();
  d.sites[site].trash.push_back({table, to_string(map->table), d.model.required(site, table, kForever)});
  d.model.lose(site, table, began, [](WriteId) { return true; });
  if (output.says("transaction")) lose_other_parts(d, site, table, began, d.now());
  d.model.disturb(site, table, began, d.now());
}

bool create(Drill& d) {
  for (const auto& table : kTableNames)
    if (!d.sites[d.primary()].tables.contains(table)) return create_table(d, d.primary(), table), true;
  return false;
}

bool drop(Drill& d) {
  const Site site = draw_site(d);
  if (d.sites[site].tables.size() < 2) return false;
  const auto table = d.pick(d.sites[site].tables);
  // The primary keeps an open table, because a mirror with none cannot switch over.
  const auto stays_open = [&](const client::MapPtr& map) { return map->name != table && !model::starts_closed(*map); };
  if (site == d.primary() && std::ranges::none_of(d.clients(site).maps(), stays_open)) return false;
  drop_table(d, site, table);
  return true;
}

bool recreate(Drill& d) {
  const auto table = d.pick(d.sites[d.primary()].tables);
  drop_table(d, d.primary(), table);
  create_table(d, d.primary(), table);
  return true;
}

// After an interrupted restore or undrop.
bool is_restored(Drill& d, const std::string& table) {
  const auto map = find_map(d, d.primary(), table);
  if (map && !map->options.contains("restoring")) return true;
  if (map) require(!d.check_status(d.primary()), "all is well, but " + table + " is incomplete");
  return false;
}

bool undrop(Drill& d) {
  const Site site = d.primary();
  if (d.sites[site].trash.empty()) drop_table(d, site, d.pick(d.sites[site].tables));
  const auto dropped = d.pick(d.sites[site].trash);
  drop_table(d, site, dropped.name);
  const auto began = d.now();
  // A simulated index reports no free disk space.
  const auto line = "zkctl table undrop " + dropped.uuid + (d.world.has_real_files() ? "" : " --force");
  const auto finished = [&] { return is_restored(d, dropped.name); };
  auto wanted = dropped.writes;
  auto output = d.shell.perform({site, line}, {0, kExitUnsafe, dropped.intact ? 0 : kExitNotThere}, finished);
  if (output.status == kExitUnsafe) {
    output = d.shell.perform({site, line + " --accept-loss"}, {0}, finished);
    std::erase_if(wanted, [&](WriteId id) { return !dropped.intact || output.says(d.model.write(id).key); });
  }
  if (output.status != 0) return create_table(d, site, dropped.name), false;
  d.model.disturb(site, dropped.name, began, d.now());
  d.model.check_has("the undropped table", d.clients(site).read()[dropped.name].writes, wanted);
  return true;
}

bool alter(Drill& d) {
  const auto table = d.pick(d.sites[d.primary()].tables);
  d.model.forget_description(d.primary(), table, d.now());
  const auto value = d.random.chance(0.2) ? "--default" : std::to_string(10000 + d.random.below(10000)) + "s";
  d.shell.perform({d.primary(), "zkctl table set " + table + " " + kAlteredOption + " " + value});
  return true;
}

// The limits are above the clients' needs, but commands may reach the rate limit.
bool tune(Drill& d) {
  const auto& site = d.sites[d.primary()];
  const auto table = d.pick(site.tables);
  const auto option = d.pick(std::array<std::string, 3>{
      "leader_racks " + d.pick(site.servers), "max_rate " + std::to_string(50 + d.random.below(200)), "max_bytes 64M"});
  d.shell.perform({d.primary(), "zkctl table set " + table + " " + option});
  return true;
}

// Makes a table full, and lifts the limit again.
bool limit(Drill& d) {
  const Site site = d.primary();
  const auto table = d.pick(d.sites[site].tables);
  if (!d.clients(site).takes_writes(table)) return false;
  const auto set = [&](const std::string& option) {
    d.shell.perform({site, "zkctl table set " + table + " " + option});
  };
  const auto await = [&](const std::function<bool()>& holds, const std::string& otherwise) {
    for (const auto began = d.now(); !holds(); d.wait_up_to(1s)) require(d.now() < began + 60'000, otherwise);
  };
  // The model expects every restored or promoted table to take writes, so no copy may get the size limit.
  const bool mirrored = d.shell.stop_service("mirror"), archived = d.shell.stop_service(archive_job(site));
  set("max_bytes 1");
  await([&] { return !d.clients(site).takes_writes(table); }, table + " takes writes above its max_bytes");
  await(
      [&] {
        return d.shell.run({site, "zkctl status"}, {0, kExitFindings}).status != 0;
      },
      "zkctl status does not report that " + table + " is full");
  if (table == kRedisTable) {
    d.read_collections(table);
    const auto deleted = d.clients(site).redis().run_cold(table, {"del", kRedisList + "-copy"});
    require(deleted.kind == respgate::Reply::Kind::integer, "DEL fails in a full table: " + deleted.text);
  }
  set("max_bytes --default");
  await([&] { return d.clients(site).takes_writes(table); }, table + " stays full without a limit");
  if (mirrored) d.shell.start_service("mirror", mirror_command(d));
  if (archived) d.shell.start_service(archive_job(site), archive_command(site));
  return true;
}

client::MapPtr settled_map(Drill& d, Site site, const std::string& table) {
  d.shell.run({site, "zkctl wait table:" + table + ":settled --timeout 60s"});
  auto map = find_map(d, site, table);
  require(map != nullptr, table + " is settled, but has no map");
  return map;
}

void split_table(Drill& d, Site site, const client::MapPtr& map) {
  // The suffix makes the key differ from every earlier split key.
  auto line = "splitter split " + map->name + " key:" + draw_key(d.random) + "-" + std::to_string(d.shell.commands());
  if (map->keyspace == model::Keyspace::range) line += " --at " + line.substr(line.find(':') + 1);
  const auto finished = [&] { return settled_map(d, site, map->name)->partitions.size() > map->partitions.size(); };
  d.shell.perform({site, line}, {0}, finished);
}

bool split(Drill& d) {
  const Site site = draw_site(d);
  const auto map = find_map(d, site, d.pick(kTableNames));
  if (map) split_table(d, site, map);
  return map != nullptr;
}

// `splitter auto` adds partitions, and is killed as soon as there are enough.
bool grow(Drill& d) {
  const Site site = d.primary();
  const auto table = d.pick(d.sites[site].tables);
  const auto set = [&](const std::string& option) {
    d.shell.perform({site, "zkctl table set " + table + " " + option});
  };
  const auto before = settled_map(d, site, table);
  const bool by_size = before->keyspace != model::Keyspace::hash;
  if (!by_size && model::bucket_count(*before) >= kHosts) return false;
  if (by_size) set("split_bytes_max 1M");
  const auto merged = [](const model::Partition& p) { return p.made_by_merge(); };
  if (!by_size && std::any_of(before->partitions.begin(), before->partitions.end(), merged)) set("split_cooldown 1");
  set(by_size ? "split_bytes 1" : "buckets_per_server 1");
  const auto grown = [&] {
    const auto map = find_map(d, site, table);
    return by_size ? map->partitions.size() > before->partitions.size() : model::bucket_count(*map) >= kHosts;
  };
  d.shell.start_service("splitter", {site, "splitter auto --interval 500ms"});
  for (const auto end = d.now() + (by_size ? 5000 : 100'000); !grown() && d.now() < end;) d.wait_up_to(500ms);
  // A table may have too few records for a split by size.
  require(grown() || by_size, "splitter auto does not add buckets to " + table);
  d.shell.stop_service("splitter");
  if (by_size) set("split_bytes --default");
  settled_map(d, site, table);
  count(by_size ? "tables grown by split_bytes_max" : "tables grown by buckets_per_server", grown() ? 1 : 0);
  return grown();
}

bool merge(Drill& d) {
  const Site site = draw_site(d);
  auto map = find_map(d, site, d.pick(kTableNames));
  if (!map) return false;
  if (map->partitions.size() == 1) split_table(d, site, map);
  map = settled_map(d, site, map->name);
  const auto first = d.random.below(map->partitions.size() - 1);
  const auto low = map->partitions[first].id, high = map->partitions[first + 1].id;
  const auto line = "splitter merge " + map->name + " " + to_string(low) + " " + to_string(high);
  const auto finished = [&] { return settled_map(d, site, map->name)->find(low) == nullptr; };
  const auto output = d.shell.perform({site, line}, {0, daemon::kExitFailed, kExitNotThere, kExitConflict}, finished);
  if (finished()) {
    require(output.status == 0 || output.repeated, line + " fails, but has merged: " + output.errors);
    return true;
  }
  const bool too_slow =
      output.status == daemon::kExitFailed && d.slowness.steps_left != 0 && output.says("aborted", "paused writes");
  // A replica may have to move first. An interrupted command can still start that move, and its target can be unfit.
  const bool refused = output.status == kExitConflict && (output.repeated || output.says("cannot take a replica"));
  require(too_slow || refused, line + " has not merged: " + output.errors);
  return false;
}

// --- Servers

using ServerIds = std::vector<std::string>;

void start_servers(Drill& d, Site site, const ServerIds& ids) {
  log(d.now(), "  start " + absl::StrJoin(ids, " "));
  for (const auto& id : ids) {
    const auto& by_host = id.starts_with('m') ? d.sites[site].mdservers : d.sites[site].servers;
    d.world.start_server(site, std::ranges::find(by_host, id) - by_host.begin(), id);
  }
}

void kill_servers(Drill& d, const ServerIds& ids) {
  log(d.now(), "  kill " + absl::StrJoin(ids, " "));
  for (const auto& id : ids) d.world.kill_server(id);
}

void wait_for_servers(Drill& d, Site site, const ServerIds& ids, const std::string& state) {
  std::string line = "zkctl wait --timeout 40s";
  for (const auto& id : ids) line += " node:" + id + ":" + (id.starts_with('m') && state == "ready" ? "active" : state);
  d.shell.run({site, line});
}

ServerIds all_servers(Drill& d, Site site) {
  auto ids = d.sites[site].servers;
  ids.insert(ids.end(), d.sites[site].mdservers.begin(), d.sites[site].mdservers.end());
  return ids;
}

void start_site(Drill& d, Site site) {
  start_servers(d, site, all_servers(d, site));
  wait_for_servers(d, site, all_servers(d, site), "ready");
}

std::string new_server_id(Drill& d) { return "p" + std::to_string(++d.servers_started); }

std::string start_replacement(Drill& d, Site site, const std::string& old) {
  auto id = *std::ranges::find(d.sites[site].servers, old) = new_server_id(d);
  for (auto& dropped : d.sites[site].trash) dropped.intact = false;
  start_servers(d, site, {id});
  return id;
}

bool move_replicas(Drill& d) {
  const Site site = draw_site(d);
  const auto from = d.pick(d.sites[site].servers);
  wait_for_servers(d, site, {start_replacement(d, site, from)}, "ready");
  d.shell.perform({site, "zkctl node drain " + from});
  kill_servers(d, {from});
  wait_for_servers(d, site, {from}, "gone");
  d.shell.run({site, "zkctl node remove --force " + from});
  return true;
}

// A host that zkctl allows to fail, tried in order from `first`.
std::optional<size_t> spare_host(Drill& d, Site site, size_t first) {
  if (d.shell.run({site, "zkctl status"}, {0, kExitFindings}).last()["host_failures_tolerated"] != "0") return first;
  for (size_t i = 0; i < kHosts; i++) {
    const size_t host = (first + i) % kHosts;
    // The shell would repeat it after a timeout.
    const auto wait = d.world.start({site, "zkctl wait --timeout 100ms --can-stop " + d.world.host_name(host)});
    require(d.world.loop().run_for(60s, [&] { return wait->exit_status().has_value(); }), "zkctl wait does not end");
    if (wait->exit_status() == 0) return host;
  }
  return std::nullopt;
}

void check_writes_and_map_changes(Drill& d, Site site, const std::set<std::string>& tables) {
  for (const auto& table : tables) {
    for (const auto began = d.now(); !d.clients(site).takes_writes(table); d.wait_up_to(1s))
      require(d.now() < began + 10'000 + 20 * base::to_ms(d.slowness.sync),
              "zkctl said that the host may fail, but " + table + " takes no writes");
    d.model.forget_description(site, table, d.now());
    d.shell.run({site, "zkctl table set " + table + " " + kAlteredOption + " " +
                           std::to_string(10000 + d.random.below(10000)) + "s"});
  }
  count("checked: tolerated host losses");
}

// A host loses power without closing its connections. Often another server is down or has only just restarted.
bool silence_host(Drill& d) {
  const Site site = d.primary();
  auto writable = d.sites[site].tables;
  std::erase_if(writable, [&](const auto& table) { return !d.clients(site).takes_writes(table); });
  ServerIds down;
  if (d.random.chance(0.5)) {
    down = {d.pick(all_servers(d, site))};
    kill_servers(d, down);
    d.wait_up_to(2s);
    if (d.random.chance(0.5)) start_servers(d, site, std::exchange(down, {}));
  }
  const size_t drawn = d.random.below(kHosts);
  const auto tolerated = spare_host(d, site, drawn);
  const size_t host = tolerated.value_or(drawn);
  ServerIds silent{d.sites[site].mdservers[host], d.sites[site].servers[host]};
  for (const auto& id : down) std::erase(silent, id);
  log(d.now(), "  silence " + absl::StrJoin(silent, " ") + (tolerated ? ", which zkctl allows" : ""));
  for (const auto& id : silent) d.world.silence_server(site, id);
  if (tolerated) check_writes_and_map_changes(d, site, writable);
  const auto status = d.shell.run({site, "zkctl status -x"}, {kExitFindings}).last();
  require(status["host_failures_tolerated"] == "0" || d.sites[site].tables.empty(),
          "zkctl status allows the loss of a second host");
  const auto space = d.shell.run({site, "zkctl node space --timeout 1s"}, {daemon::kExitUnavailable});
  const auto reports_silence = [&](const Row& row) {
    return row["server"] == d.sites[site].servers[host] && row.has("error");
  };
  require(std::ranges::any_of(space.rows, reports_silence), "zkctl node space does not report the silent server");
  kill_servers(d, silent);
  down.insert(down.end(), silent.begin(), silent.end());
  start_servers(d, site, down);
  wait_for_servers(d, site, all_servers(d, site), "ready");
  return true;
}

// Two of the three servers are lost, and the third may lag.
bool recover(Drill& d) {
  const Site site = draw_site(d);
  auto lost = d.sites[site].servers;
  const auto survivor = d.pick(lost);
  std::erase(lost, survivor);
  const bool lags = d.random.chance(0.7);
  if (lags) {
    kill_servers(d, {survivor});
    d.wait_up_to(4s);
  }
  kill_servers(d, lost);
  const auto killed = d.now();
  if (lags) start_servers(d, site, {survivor});
  for (const auto& id : lost) start_replacement(d, site, id);
  wait_for_servers(d, site, lost, "gone");
  wait_for_servers(d, site, d.sites[site].servers, "active");
  require(!d.check_status(site), "all is well, but two servers are down");
  const auto began = d.now();
  const auto output = d.shell.perform({site, "zkctl recover --accept-loss --lost " + absl::StrJoin(lost, ",")});
  for (const auto& row : output.rows) {
    if (row["loss"] == "none") continue;
    d.model.lose(site, row["table"], began, [&](WriteId id) { return d.model.write(id).sent <= killed; });
    if (output.says("applied in part")) lose_other_parts(d, site, row["table"], began, killed);
    d.model.disturb(site, row["table"], began, d.now());
  }
  if (output.says("partc verify " + kRedisTable))
    d.shell.run({site, "partc verify --deep " + kRedisTable}, {0, kExitFindings});
  return true;
}

// A server without a replica needs no decision, and starts.
ServerIds wait_until_stale(Drill& d, Site site) {
  wait_for_servers(d, site, d.sites[site].servers, "gone");
  start_servers(d, site, d.sites[site].servers);
  for (const auto began = d.now(); d.now() < began + 60000;) {
    d.wait_up_to(1s);
    std::map<std::string, ServerIds> by_state;
    for (const auto& json : d.shell.run({site, "zkctl status"}, {0, kExitFindings}).last().list("nodes"))
      by_state[Row(json)["state"]].push_back(Row(json)["id"]);
    if (!by_state.contains("down")) return by_state["stale"];
  }
  throw Violation("the restored servers neither start nor report stale directories");
}

// Every partition server is restored from a copy.
bool accept_rollback(Drill& d) {
  const Site site = draw_site(d);
  if (d.sites[site].tables.empty()) return false;
  const auto ids = d.sites[site].servers;
  const auto copied = d.now();
  kill_servers(d, ids);
  for (const auto& id : ids) d.world.copy_data(id);
  start_servers(d, site, ids);
  wait_for_servers(d, site, ids, "ready");
  d.world.loop().run_for(2s + 8 * d.slowness.sync, [] { return false; });  // a shorter rollback may not be detected
  kill_servers(d, ids);
  const auto killed = d.now();
  d.clients(site).settle();
  for (const auto& id : ids) d.world.restore_copy(id);
  const auto stale = wait_until_stale(d, site);
  const auto output = d.shell.perform({site, "zkctl node accept " + absl::StrJoin(stale, ",") + " --accept-loss"},
                                      {0, kExitNotThere, kExitConflict});
  require(output.status == 0 || output.repeated, "zkctl node accept refuses");
  wait_for_servers(d, site, ids, "ready");
  for (const auto& table : kTableNames) {
    d.model.lose(site, table, killed,
                 [&](WriteId id) { return d.model.write(id).ended >= copied && d.model.write(id).sent <= killed; });
    d.model.disturb(site, table, killed, d.now());
  }
  return true;
}

bool rebuild(Drill& d) {
  const Site site = draw_site(d);
  const bool mirrored = d.shell.stop_service("mirror"), archived = d.shell.stop_service(archive_job(site));
  kill_servers(d, all_servers(d, site));
  d.sites[site].clients.reset();
  d.model.abandon(site, d.now());
  std::filesystem::remove_all(kSiteNames[site] + "-coord");
  d.sites[site].trash.clear();  // zkctl(8): a table that was dropped before a rebuild cannot be undropped
  d.shell.perform({site, "zkctl rebuild " + absl::StrJoin(all_servers(d, site), " ")}, {0}, [&] {
    return d.shell.run({site, "zkctl table list"}, {0, kExitNotThere}).status == 0;
  });
  start_site(d, site);
  d.sites[site].clients.emplace(d.world, site, d.model, d.random.u64());
  if (mirrored) d.shell.start_service("mirror", mirror_command(d));
  if (archived) d.shell.start_service(archive_job(site), archive_command(site));
  return true;
}

// --- Slow hardware

void set_sync_times(Drill& d, base::Duration time) {
  d.slowness.sync = time;
  for (const auto& id : d.slowness.disks) d.world.set_sync_time(id, time);
  for (const Site site : {0, 1}) d.clients(site).expect_sync_time(time);
  d.shell.expect_sync_time(time);
}

// Slows down one disk or all disks of a site, and often the links, during the next one or two actions.
bool slow_down(Drill& d) {
  if (d.slowness.steps_left != 0) return false;
  d.slowness.steps_left = 1 + d.random.below(2);
  d.slowness.disks = all_servers(d, draw_site(d));
  if (d.random.chance(0.5)) d.slowness.disks = {d.pick(d.slowness.disks)};
  set_sync_times(d, d.pick(std::array{30ms, 100ms, 300ms, 600ms, 2000ms}));
  const bool narrow = d.random.chance(0.6) && d.world.set_link_rate(10);
  if (narrow) count("faults: narrow links");
  log(d.now(), "  syncs take " + std::to_string(base::to_ms(d.slowness.sync)) + " ms on " +
                   absl::StrJoin(d.slowness.disks, " ") + (narrow ? "; links carry 10 Mbit/s" : ""));
  d.wait_up_to(8s);
  return true;
}

void count_down_slowness(Drill& d) {
  if (d.slowness.steps_left == 0 || --d.slowness.steps_left != 0) return;
  set_sync_times(d, {});
  d.world.set_link_rate(0);
  log(d.now(), "  disks and links are fast again");
}

// --- Backups

// A table and a time that partc archive --list calls restorable.
std::pair<Row, WallMs> draw_restorable(Drill& d, const std::string& directory) {
  const auto periods = d.shell.run({d.archives.at(directory), "partc archive --list " + directory}).rows;
  require(!periods.empty(), directory + " has lost its last instant");
  const auto period = d.pick(periods);
  const auto from = period.time("from"), to = period.time("to");
  return {period, d.pick(std::array{from, to, from + d.random.below(to - from + 1)})};
}

bool store_instant(Drill& d, bool continuous, const std::string& flags) {
  const Site site = draw_site(d);
  if (d.sites[site].tables.empty()) return false;
  const auto job = continuous ? archive_job(site) : "backup-" + kSiteNames[site], directory = "store/" + job;
  const auto began = d.now();
  if (continuous)
    run_once(d, job, archive_command(site), flags, {0});
  else
    d.shell.perform({site, "partc backup --all " + directory + " --job " + job + flags, true});
  d.archives[directory] = site;
  d.check_backup(directory, std::nullopt, began);
  if (const auto [period, at] = draw_restorable(d, directory); !period.has("directory")) {
    d.check_backup(directory, at, at == period.time("to") ? at : period.time("from"));
    d.check_exact_time(directory, period["table"], at);
  }
  return true;
}

bool back_up(Drill& d) {
  return store_instant(
      d, false,
      d.pick(std::array{"", " --verify", " --full", " --backup-range-mib 1", " --backup-range-mib 1 --verify"}));
}
bool archive(Drill& d) { return store_instant(d, true, ""); }
bool prune(Drill& d) {
  const bool continuous = d.random.chance(0.6);
  const auto keep = " --keep " + std::to_string(1 + d.random.below(5)) + "s";
  return store_instant(d, continuous, keep + (continuous ? " --backup-every 1s" : " --full"));
}

// Deletes, truncates, extends or changes a data file, a manifest or a segment.
void damage_file(Drill& d, const std::string& directory) {
  const auto suffix = d.pick(std::array{".zst", ".zst", ".zst", ".manifest", ".segment"});
  std::set<std::string> files;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory))
    if (file.path().extension() == suffix) files.insert(file.path());
  if (files.empty()) return;
  const auto path = d.pick(files);
  auto bytes = file_text(path);
  const std::string how =
      bytes.empty() ? "extend" : d.pick(std::array{"delete", "truncate", "extend", "flip a bit of"});
  log(d.now(), "  " + how + " " + path);
  count("faults: backup files damaged");
  std::filesystem::remove(path);
  if (how == "delete") return;
  if (how == "extend")
    bytes += 'x';
  else if (const auto at = d.random.below(bytes.size()); how == "truncate")
    bytes.resize(at);
  else
    bytes[at] = static_cast<char>(bytes[at] ^ (1 << d.random.below(8)));
  std::ofstream(path) << bytes;
}

// A backup must succeed.
void back_up_beside_damage(Drill& d, const std::string& directory) {
  const Site site = d.archives.at(directory);
  const auto line = d.pick(std::array<std::string, 4>{"partc backup --all", "partc backup --all --verify",
                                                      "partc backup --all --keep 1s", "partc archive --once"}) +
                    " " + directory + " --backup-range-mib 1";
  const auto began = d.now();
  const auto output = d.shell.perform({site, line, true}, {0, daemon::kExitFailed, kExitNotThere});
  require(output.status == 0, line + " fails: " + output.errors);
  count("checked: replaced ranges", output.says("replaces", "damaged range") ? 1 : 0);
  d.check_backup(directory, std::nullopt, began);
}

// The damage stays, so these backups have their own directories.
bool damage_backups(Drill& d) {
  const Site site = draw_site(d);
  if (d.sites[site].tables.empty()) return false;
  const auto directory = "store/damaged-" + kSiteNames[site];
  d.archives[directory] = site;
  back_up_beside_damage(d, directory);
  for (auto rounds = 1 + d.random.below(2); rounds > 0; rounds--) {
    d.wait_up_to(1s);
    for (auto files = 1 + d.random.below(2); files > 0; files--) damage_file(d, directory);
    back_up_beside_damage(d, directory);
  }
  const auto periods = d.shell.run({site, "partc archive --verify " + directory}, {0, kExitFindings}).rows;
  require(!periods.empty(), directory + " has no intact instant");
  const auto period = d.pick(periods);
  const auto table = period["table"];
  if (!period.has("directory")) {
    const auto check =
        d.shell.run({site, "partc restore --check " + directory + " --table " + table + " --at " + period["to"]});
    d.check_restored(directory, check, d.clients(site).read_backup(directory, period.time("to"), {table}));
  }
  d.archives.erase(directory);
  return true;
}

bool restore(Drill& d) {
  if (d.archives.empty()) return false;
  const Site site = d.primary();
  const auto directory = d.pick(d.archives).first;
  const auto [period, at] = draw_restorable(d, directory);
  const auto table = period["table"];
  auto line = "partc restore " + directory + " --table " + table + " --at-or-before " + backup::instant_text(at);
  if (period["consistent"] == "false") line += " --accept-inconsistent";
  drop_table(d, site, table);
  const auto began = d.now();
  auto output = d.shell.perform({site, line + (d.random.chance(0.5) ? " --verify" : "")}, {0},
                                [&] { return is_restored(d, table); });
  if (output.rows.empty()) output = d.shell.run({site, line + " --check"});
  d.model.disturb(site, table, began, d.now());
  d.check_restored(directory, output, {{table, d.read_as_opened(site, began)[table]}});
  return true;
}

// --- The mirror

bool needs_decision(const Row& mirror) {
  return !mirror.list("stopped").empty() || !mirror.list("not_mirrored").empty();
}

bool mirror_once(Drill& d) {
  if (d.failed_over()) return false;
  const auto began = d.now();
  const auto output = run_once(d, "mirror", mirror_command(d), "", {0, kExitConflict});
  d.read_mirror_status();
  require(output.status == 0 || needs_decision(d.mirror), "the mirror refuses, and its status gives no reason");
  auto copies = d.clients(d.standby()).read();
  for (const auto& table : kTableNames)
    if (!d.mirror.by_table("stopped").contains(table) && !d.mirror.by_table("not_mirrored").contains(table))
      d.model.check_has("the standby", copies[table].writes, d.model.required(d.primary(), table, began));
  return true;
}

bool open_table(Drill& d) {
  if (d.failed_over() || d.sites[d.standby()].tables.empty()) return false;
  const auto table = d.pick(d.sites[d.standby()].tables);
  const auto began = d.now();
  d.shell.perform({d.standby(), "partc mirror open " + table + " --accept-loss"});
  d.model.disturb(d.standby(), table, began, d.now());
  return true;
}

// Decides about every table that the mirror does not follow, in favour of the primary.
bool resync(Drill& d) {
  if (!mirror_once(d) || !needs_decision(d.mirror)) return false;
  for (const auto& [table, row] : d.mirror.by_table("not_mirrored")) {
    drop_table(d, d.standby(), table);
    if (row["reason"] != "standby") continue;
    drop_table(d, d.primary(), table);
    create_table(d, d.primary(), table);
  }
  for (const auto& [table, row] : d.mirror.by_table("stopped")) {
    const auto began = d.now();
    const Command command{1, "partc mirror resync store/mirror " + table + " --accept-loss", true};
    if (!find_map(d, d.primary(), table) ||
        d.shell.perform(command, {0, kExitConflict}).says(table, "another keyspace"))
      drop_table(d, d.standby(), table);
    d.model.lose(d.standby(), table, began, [](WriteId) { return true; });
    d.model.disturb(d.standby(), table, began, d.now());
  }
  return true;
}

// The new primary must have the old one's state at an instant from `earliest` to `latest`, except for the tables that
// the command names.
void check_promotion(Drill& d, const Output& output, WallMs began, WallMs earliest, WallMs latest) {
  const auto& report = output.last();
  const auto stopped = report.by_table("stopped");
  auto tables = d.read_as_opened(d.primary(), began);
  const auto left_behind = std::exchange(d.unpromoted, {});
  Tables current;
  for (const auto& table : kTableNames) {
    const bool promoted = report.list("promotable").contains(table);
    // A table that the last failover left behind reopens unchanged. A repeated command calls it promotable if the
    // mirror has copied it since, although it never came from the old primary.
    const bool old_has = d.sites[d.standby()].tables.contains(table);
    const bool reopened =
        left_behind.contains(table) && !d.failed_over() && (!old_has || output.says(table, "not promoted"));
    if (d.failed_over() && old_has && !promoted) d.unpromoted.insert(table);
    if (promoted) require(d.clients(d.primary()).takes_writes(table), "the promoted " + table + " takes no writes");
    if (promoted) count("checked: writes in promoted tables", tables[table].writes.size());
    if (stopped.contains(table)) {
      const auto at = stopped.at(table).time("instant");
      d.model.check_instant("the promoted table", {{table, tables[table]}}, d.standby(), at, at);
    } else if (promoted && !reopened) {
      current[table] = tables[table];
    } else if (!output.says(table, "not promoted")) {
      d.model.check_has("the new primary", {}, d.model.required(d.standby(), table, earliest, latest));
    }
    if (!current.contains(table)) d.model.disturb(d.primary(), table, began, d.now());
  }
  d.model.check_instant("the new primary", current, d.standby(), earliest, latest);
}

// Runs a switchover or a failback. Both end without losing a write of the primary.
Output exchange_roles(Drill& d, const std::string& verb) {
  const Site old = d.primary();
  const auto began = d.now();
  const auto target = verb == "switchover" ? " --to " + d.world.client_flags(1 - old).coord : "";
  auto output = d.shell.perform({1, "partc mirror " + verb + " store/mirror" + target, true}, {0, kExitConflict});
  d.read_mirror_status();
  require((output.status == 0) == (d.primary() != old), "the roles contradict the exit status of the " + verb);
  d.clients(old).settle();
  if (output.status == 0) check_promotion(d, output, began, d.now(), d.now());
  return output;
}

bool switchover(Drill& d) {
  if (d.failed_over()) return false;
  if (exchange_roles(d, "switchover").status == 0) return true;
  require(needs_decision(d.mirror), "the switchover is refused, and the mirror's status gives no reason");
  return false;
}

bool failover(Drill& d) {
  if (d.failed_over()) return false;
  const Site old = d.primary();
  const bool outage = d.random.chance(0.5);
  if (outage) kill_servers(d, all_servers(d, old));
  const auto before = d.mirror;
  const auto began = d.now();
  std::string line = "partc mirror failover store/mirror";
  const auto attempt = [&] { return d.shell.perform({1, line, true}, {0, kExitFindings, kExitConflict, kExitUnsafe}); };
  auto output = attempt();
  const bool lossless = output.status != kExitUnsafe;
  require(!outage || !lossless, "the failover needs no flag, but the primary is down");
  for (const auto* flag : {" --accept-loss", " --accept-unfenced"}) {
    if (output.status != kExitUnsafe) break;
    line += flag;
    output = attempt();
  }
  require(output.status != kExitUnsafe, line + " is refused: " + output.errors);
  if (outage) start_site(d, old);
  const bool refused = output.status == kExitConflict;
  for (const auto& table : before.list("promotable"))
    require((!refused && output.last().list("promotable").contains(table)) ||
                d.model.disturbed_since(1 - old, table, before.time("instant")) || !d.sites[old].tables.contains(table),
            table + " was called promotable, but is not promoted");
  if (refused) return false;
  d.read_mirror_status();
  const auto lost_after = output.last().time("writes_lost_after");
  const auto stopped = output.last().by_table("stopped");
  for (const auto& [table, row] : stopped)
    require(lost_after <= row.time("instant"), "writes_lost_after is after the instant of " + table);
  const auto earliest = std::max(lost_after, before.has("instant") ? before.time("instant") : 0);
  if (lossless) {
    count("checked: lossless failovers");
    d.clients(old).settle();
    check_promotion(d, output, began, d.now(), d.now());
  } else {
    check_promotion(d, output, began, earliest, stopped.empty() ? earliest : d.now());
  }
  d.promoted.clear();
  for (auto& [table, contents] : d.clients(d.primary()).read()) d.promoted.merge(contents.writes);
  return true;
}

// --- Files of records

std::string saved_value(const Row& record) {
  auto value = record.has("value") ? record["value"] : std::string();
  require(!record.has("value_b64") || absl::Base64Unescape(record["value_b64"], &value), "invalid base64");
  return value;
}

std::vector<WriteId> saved_writes(const Row& record) {
  if (!record.has("key_b64") && !is_redis_record(record["key"])) return write_ids(record["value"]);
  return redis_write_ids(saved_value(record));
}

// Loads a file of the Redis table into a table that no job copies, and reads its collections.
std::optional<WriteIds> load_into_scratch(Drill& d, const std::string& file) {
  const Site site = d.primary();
  const bool mirrored = d.shell.stop_service("mirror"), archived = d.shell.stop_service(archive_job(site));
  const auto table = "scratch" + std::to_string(d.shell.commands());
  d.shell.run({site, "zkctl table create " + table +
                         " --if-not-exists --replication quorum --keyspace hash --buckets 2 --option redis_format=4"});
  d.shell.perform({site, "partc load " + table + " " + file});
  auto writes = d.read_collections(table);
  d.shell.run({site, "zkctl table drop " + table + " --accept-loss"}, {0, kExitNotThere});
  if (mirrored) d.shell.start_service("mirror", mirror_command(d));
  if (archived) d.shell.start_service(archive_job(site), archive_command(site));
  return writes;
}

// Dumps the Redis keys while they change, and loads them into a new table and over the originals.
bool dump_and_load(Drill& d) {
  const Site site = d.primary();
  if (!d.sites[site].tables.contains(kRedisTable) || !d.clients(site).takes_writes(kRedisTable)) return false;
  const auto before = d.read_collections(kRedisTable);
  if (!before) return false;
  const bool partial = d.random.chance(0.7);
  d.shell.run({site, "partc dump " + kRedisTable + " dump.jsonl" + (partial ? " --prefix " + kRedisList : "")});
  d.model.check_has("the loaded dump", load_into_scratch(d, "dump.jsonl").value_or(WriteIds()), *before);
  // A flat record would be replaced, with the loss of its later writes.
  const auto is_paged_list = [](const Row& record) {
    return record.has("key") && record["key"] == kRedisList && respgate::top_of_record(saved_value(record)).tree != 0;
  };
  if (partial && std::ranges::any_of(parse_rows(file_text("dump.jsonl")), is_paged_list))
    d.shell.run({site, "partc load " + kRedisTable + " dump.jsonl"}, {0, kExitConflict});
  require(d.read_collections(kRedisTable).has_value(), "the load has damaged a key");
  return true;
}

// Only a recovery of the old primary can have damaged the keys that the failback saved.
void load_lost_writes(Drill& d, const Output& failback) {
  std::set<std::string> files;
  for (const auto& file : std::filesystem::directory_iterator("store/mirror"))
    if (const auto name = file.path().filename().string();
        name.ends_with(kRedisTable + ".jsonl") && failback.says(name))
      files.insert(file.path());
  for (const auto& file : files) {
    require(load_into_scratch(d, file) || d.model.disturbed_since(d.primary(), kRedisTable, 0),
            file + " has a damaged key");
    count("checked: lost-write files");
  }
}

// The old primary is overwritten. Its writes that the failover did not carry over must be in the saved files.
bool failback(Drill& d) {
  if (!d.failed_over()) return false;
  const Site old = d.standby();
  const auto began = d.now();
  const auto output = exchange_roles(d, "failback");
  auto saved = d.promoted;
  for (const auto& file : std::filesystem::directory_iterator("store/mirror"))
    if (file.path().filename().string().starts_with("lost-"))
      for (const auto& record : parse_rows(file_text(file.path())))
        for (const auto id : saved_writes(record)) saved.insert(id);
  for (const auto& table : kTableNames) {
    if (!d.failed_over()) d.model.lose(old, table, began, [&](WriteId id) { return saved.contains(id); });
    if (output.status != 0 && output.says(table, "drop")) drop_table(d, old, table);
  }
  if (output.status == 0 && d.world.has_real_files()) load_lost_writes(d, output);
  return output.status == 0;
}

bool read_status(Drill& d) {
  const Site site = d.random.below(2);
  if (!d.check_status(site)) d.check_jobs(site);
  const auto& id = d.sites[site].servers.front();
  const auto space = d.shell.run({site, "zkctl node space " + id}).last();
  require(space["server"] == id && space["journal_bytes"] != "0", "zkctl node space shows no journal on " + id);
  return true;
}

struct Action {
  std::string name;
  size_t weight;
  bool (*perform)(Drill&);
  bool needs_real_files = false;
};

const std::vector<Action> kActions{
    {"create", 6, create},
    {"drop", 3, drop},
    {"undrop", 2, undrop},
    {"recreate", 2, recreate},
    {"alter", 2, alter},
    {"split", 3, split},
    {"grow", 3, grow},
    {"merge", 3, merge},
    {"limit", 2, limit},
    {"move", 2, move_replicas},
    {"recover", 3, recover},
    {"accept", 2, accept_rollback},
    {"rebuild", 2, rebuild, true},
    {"backup", 2, back_up},
    {"damage", 3, damage_backups},
    {"archive", 3, archive},
    {"prune", 2, prune},
    {"restore", 4, restore},
    {"mirror", 2, mirror_once},
    {"open", 2, open_table},
    {"resync", 3, resync},
    {"switchover", 4, switchover},
    {"failover", 3, failover},
    {"failback", 10, failback},
    {"restart", 3, restart_service},
    {"status", 4, read_status},
    {"tune", 3, tune},
    {"slow", 5, slow_down},
    {"silence", 5, silence_host},
    {"load", 4, dump_and_load, true},
};

bool step(Drill& d, const std::string& name) {
  const auto action = std::ranges::find(kActions, name, &Action::name);
  require(action != kActions.end() && (!action->needs_real_files || d.world.has_real_files()),
          "cannot run action " + name);
  const auto commands = d.shell.commands();
  begin_section(name);
  const bool performed = action->perform(d);
  count("action: " + name, performed ? 1 : 0);
  if (d.shell.commands() == commands) return performed;
  if (d.random.chance(0.7)) d.wait_up_to(1s);
  d.shell.supervise();
  d.check_tables();
  count_down_slowness(d);
  return performed;
}

void set_up(Drill& d) {
  std::filesystem::create_directory("store");
  for (const Site site : {0, 1}) {
    d.shell.run({site, "zkctl init"});
    for (size_t host = 0; host < kHosts; host++) {
      d.sites[site].servers.push_back(new_server_id(d));
      d.sites[site].mdservers.push_back("m" + std::to_string(d.servers_started));
    }
    start_site(d, site);
    d.sites[site].clients.emplace(d.world, site, d.model, d.random.u64());
  }
  for (const auto& table : {kTableNames[0], kTableNames[1]}) create_table(d, 0, table);
  d.wait_up_to(1s);
  run_once(d, "mirror", mirror_command(d), "", {0});
  if (d.random.chance(0.7)) d.shell.start_service("mirror", mirror_command(d));
  if (d.random.chance(0.6)) d.shell.start_service(archive_job(0), archive_command(0));
  d.check_tables();
}

// Whatever has happened, the documented commands lead back to a standby that can take over.
void clean_up(Drill& d) {
  for (size_t round = 0; !step(d, d.failed_over() ? "failback" : "switchover"); round++) {
    require(round <= kTableNames.size(), "the roles cannot be exchanged any more");
    step(d, "resync");
  }
  if (d.random.chance(0.5) && step(d, "mirror")) step(d, "status");
}

}  // namespace

void run_drill(World& world, uint64_t seed) {
  Drill d(world, seed);
  set_up(d);
  if (const char* names = std::getenv("ACTIONS")) {
    for (const auto name : absl::StrSplit(names, ',')) step(d, std::string(name));
  } else {
    std::vector<std::string> weighted;
    for (const auto& action : kActions) {
      if (action.needs_real_files && !world.has_real_files()) continue;
      count("action: " + action.name, 0);
      weighted.insert(weighted.end(), action.weight, action.name);
    }
    const auto steps = number_in_environment("STEPS", world.has_real_files() ? 15 : 6);
    for (uint64_t done = 0; done < steps;) done += step(d, d.pick(weighted)) ? 1 : 0;
    count("random steps", steps);
  }
  clean_up(d);
}

}  // namespace cantle::drill
