#include "cmd/zkctl/recover/redis_keys.h"

#include <cstdio>

#include "lib/client/metadata/md_maps.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/retryable.h"
#include "lib/control/copy/redis_table.h"
#include "lib/redis/head.h"

namespace cantle::zkctl {
namespace {

constexpr std::chrono::seconds kRedisMarkTimeout{10};

base::Status with_redis_table(Tool& tool, const std::string& name, base::Duration timeout,
                              const std::function<base::Status(const client::RedisTable&)>& use) {
  TRY_ASSIGN(auto* md, tool.md());
  TRY_ASSIGN(auto* servers, tool.servers());
  client::MdMaps maps(*md);
  client::Client client(tool.loop(), *servers, maps, {.identity = tool.identity(), .retry = {}});
  return use({client, name, timeout});
}

base::Status add_redis_problems(Overview& o, const client::RedisTable& table) {
  TRY_ASSIGN(const auto notes,
             table.read({std::string(respgate::kUncheckedKey), std::string(respgate::kDamageListKey)}));
  if (notes[0])
    o.problems.push_back({"redis-unchecked", "", table.name,
                          "table " + table.name + " may lack records, and its Redis keys are unchecked",
                          "run partc verify " + table.name + " --deep"});
  const auto listed = respgate::decode_damage_list(notes[1].value_or(model::GetReply()).value);
  std::vector<std::string> keys;
  for (const auto& entry : listed) keys.push_back(entry.first);
  TRY_ASSIGN(const auto heads, table.read(std::move(keys)));
  std::string names;
  size_t index = 0;
  for (const auto& [key, tree] : listed)
    if (const auto& head = heads[index++]; head && respgate::top_of_stored(key, head->value).tree == tree)
      names += (names.empty() ? "" : ", ") + respgate::describe_stored(key, head->value);
  if (!names.empty())
    o.problems.push_back({kRedisDamagedKind, "", table.name,
                          "table " + table.name + " has damaged Redis keys: " + names,
                          "delete or restore them; see DAMAGED REDIS KEYS in cantle-operations(7)"});
  return base::ok();
}

}  // namespace

void mark_redis_unchecked(Tool& tool, const model::Metadata& map) {
  if (!client::has_redis_pages(map)) return;
  auto warning = "warning: " + client::redis_check_advice(map.name);
  (void)with_redis_table(tool, map.name, kRedisMarkTimeout, [&](const client::RedisTable& table) {
    warning = table.mark_unchecked();
    return base::ok();
  });
  std::fprintf(stderr, "%s\n", base::printable(warning).c_str());
}

// An operator need not be a reader, and other problems explain an unavailable table.
void find_redis_problems(Tool& tool, Overview& o, base::Duration timeout) {
  const bool explained = !o.problems.empty();
  for (const auto& t : o.tables) {
    if (!t.map || !client::has_redis_pages(*t.map) || t.short_of_majority != 0 || t.fenced) continue;
    const auto& name = t.map->name;
    const auto read =
        with_redis_table(tool, name, timeout, [&](const auto& table) { return add_redis_problems(o, table); });
    if (read || read.error().code == base::Code::denied || read.error().code == base::Code::no_such_table) continue;
    if (!explained || !base::is_retryable(read.error().code))
      o.problems.push_back({"redis-unchecked", "", name,
                            "cannot read the damaged Redis keys of table " + name + ": " + read.error().text,
                            "run partc verify " + name + " --deep"});
  }
}

}  // namespace cantle::zkctl
