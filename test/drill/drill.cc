#include "test/drill/drill.h"

#include <algorithm>

#include "cmd/partc-backup/backup/time_text.h"
#include "lib/common/model/timeline.h"
#include "test/drill/runner.h"

namespace cantle::drill {

Drill::Drill(World& sites_world, uint64_t seed) : world(sites_world), random(seed), shell(world, random.u64()) {
  for (const char* name : {"writes in tables", "writes in backups", "writes in promoted tables", "all is well",
                           "ok jobs", "cold collections", "tolerated host losses"})
    count(std::string("checked: ") + name, 0);
}

void Drill::wait_up_to(base::Duration longest) {
  world.loop().run_for(base::Duration(random.below(longest.count())), [] { return false; });
}

void Drill::read_mirror_status() { mirror = shell.run({1, "partc mirror status store/mirror"}).last(); }

Tables Drill::read_as_opened(Site site, WallMs began) {
  auto tables = clients(site).read();
  for (auto& [name, contents] : tables)
    std::erase_if(contents.writes,
                  [&](WriteId id) { return model.write(id).site == site && model.write(id).ended >= began; });
  return tables;
}

void Drill::check_tables() {
  read_mirror_status();
  for (const Site site : {0, 1}) {
    const auto began = now();
    auto tables = clients(site).read();
    sites[site].tables.clear();
    for (const auto& name : kTableNames) {
      if (tables.contains(name)) sites[site].tables.insert(name);
      const auto wanted = model.required(site, name, began);
      model.check_has((site == primary() ? "the primary " : "the standby ") + kSiteNames[site], tables[name].writes,
                      wanted);
      count("checked: writes in tables", wanted.size());
      if (site == primary())
        model.describe_primary(site, name, tables[name], began);
      else
        model.forget_description(site, name, began);
      // The mirror may discard a copy that it has not finished.
      if (site == primary() || mirror.list("promotable").contains(name)) model.keep(site, name, tables[name], now());
    }
    const auto is_served = [](const auto& map) { return map->name == kRedisTable && !starts_closed(*map); };
    if (site != primary() || std::ranges::none_of(clients(site).maps(), is_served)) continue;
    auto listed = tables[kRedisTable].writes;
    std::erase_if(listed, [&](WriteId id) { return model.write(id).key != kRedisList; });
    model.check_has("a cold gateway", read_collections(kRedisTable).value_or(listed), listed);
  }
}

std::optional<WriteIds> Drill::read_collections(const std::string& table) {
  WriteIds writes;
  for (const auto& key : {kRedisList, kRedisList + "-copy"}) {
    const auto reply = clients(primary()).redis().run_cold(table, {"lrange", key, "0", "-1"});
    if (reply.kind != respgate::Reply::Kind::array) {
      const auto verified = shell.run({primary(), "partc verify --deep " + table}, {0, daemon::kExitFindings});
      require(verified.says(key + "'", "is damaged"), key + " is unreadable, but not named: " + reply.text);
      return std::nullopt;
    }
    count("checked: cold collections", reply.items.empty() ? 0 : 1);
    if (key != kRedisList) continue;
    for (const auto& element : reply.items)
      for (const auto id : redis_write_ids(element.text)) writes.insert(id);
  }
  return writes;
}

void Drill::check_restored(const std::string& directory, const Output& restore, Tables tables) {
  for (const auto& row : restore.rows)
    if (row["consistent"] == "false") tables.erase(row["table"]);
  const auto instant = restore.last().time("instant");
  model.check_instant(directory, tables, archives.at(directory), instant, instant);
  for (const auto& [name, contents] : tables) count("checked: writes in backups", contents.writes.size());
}

void Drill::check_backup(const std::string& directory, std::optional<WallMs> at, WallMs oldest) {
  const Site source = archives.at(directory);
  auto line = "partc restore --check " + directory + (at ? " --at-or-before " + backup::instant_text(*at) : "");
  auto check = shell.run({source, line}, {0, at ? daemon::kExitNotThere : 0});
  // Tables are pruned separately. Each one that is still listed for this time must restore.
  std::vector<std::string> listed;
  if (check.status != 0) {
    require(check.says("table ", "was pruned"), line + " fails: " + check.errors);
    for (const auto& period : shell.run({source, "partc archive --list " + directory}).rows)
      if (period.time("from") <= at && at <= period.time("to") && !period.has("directory"))
        line += " --table " + listed.emplace_back(period["table"]);
    check = shell.run({source, line});
  }
  const auto instant = check.last().time("instant");
  auto tables = clients(source).read_backup(directory, instant, listed);
  check_restored(directory, check, tables);
  // An instant without changes may be replaced by a later one, so only the writes tell whether this one is too old.
  for (const auto& name : kTableNames)
    if (!check.says(name, "standby") &&
        (tables.contains(name) || (listed.empty() && !check.says(name, "is not in the instant"))))
      model.check_has(directory, tables[name].writes, model.required(source, name, std::max(instant, oldest)));
}

void Drill::check_exact_time(const std::string& directory, const std::string& table, WallMs at) {
  const Site source = archives.at(directory);
  const auto line = "partc restore --check " + directory + " --table " + table + " --at " + backup::instant_text(at);
  const auto check = shell.run({source, line}, {0, daemon::kExitNotThere});
  require(check.status == 0 || check.says("nearest instant") || check.says("was pruned"),
          line + " fails: " + check.errors);
  if (check.status != 0 || check.last()["consistent"] == "false") return;
  model.check_has(line, clients(source).read_backup(directory, at, {table})[table].writes,
                  model.required(source, table, at));
}

bool Drill::check_status(Site site) {
  if (shell.run({site, "zkctl status -x"}, {0, 2}).status != 0) return false;
  count("checked: all is well");
  if (site == primary())
    for (const auto& map : clients(site).maps()) {
      require(clients(site).takes_writes(map->name), "all is well, but " + map->name + " takes no writes");
      shell.run({site, "zkctl wait --timeout 40s table:" + map->name + ":writable"});
    }
  check_jobs(site);
  return true;
}

void Drill::check_jobs(Site site) {
  const auto began = now();
  for (const auto& job : shell.run({site, "zkctl jobs"}).rows) {
    if (job["state"] != "ok") continue;
    count("checked: ok jobs");
    const auto age = std::stoull(job["age_ms"]);
    require(age <= std::stoull(job["max_age_ms"]), "job " + job["job"] + " is ok, but overdue");
    if (job["kind"] != "mirror") {
      archives["store/" + job["job"]] = site;
      check_backup("store/" + job["job"], std::nullopt, began - age);
      continue;
    }
    auto copies = clients(standby()).read();
    // A fenced table in the primary is the leftover copy of a dropped one, which the mirror's status names.
    for (const auto& map : clients(primary()).maps())
      if (const auto& name = map->name; !starts_closed(*map) && !model.disturbed_since(0, name, began - age) &&
                                        !model.disturbed_since(1, name, began - age))
        model.check_has("the standby of an ok mirror", copies[name].writes,
                        model.required(primary(), name, began - age));
  }
}

}  // namespace cantle::drill
