#include "cmd/zkctl/redis_upgrade.h"

#include <algorithm>

#include "lib/client/await.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/control/copy/roles.h"

namespace cantle::zkctl {
namespace {

base::Result<model::MdChangeReply> set_redis_format(Tool& tool, const std::string& table, const char* value,
                                                    base::Duration timeout) {
  return tool.change({table, {model::ops::SetOption{model::kRedisFormatOption, value}}}, timeout);
}

// Followers count too: as a leader, a server with an earlier map would serve old gateways.
base::Status await_gateway_fence(Tool& tool, const model::Metadata& map, base::Duration timeout) {
  TRY_ASSIGN(auto nodes, tool.nodes());
  const auto deadline = tool.loop().refresh_now() + timeout;
  const auto has_map = [&](const model::ServerId& server) {
    const auto status = tool.status_of(server, map.name, timeout);
    return status && std::ranges::any_of(status->tables, [&](const model::StatusTable& table) {
             return table.uuid == map.table && table.txnseq >= map.txnseq;
           });
  };
  for (const auto& server : model::servers_of_change(nullptr, map)) {
    if (const auto& info = nodes[server].info; info && info->dead) continue;
    while (!has_map(server)) {
      if (tool.loop().refresh_now() >= deadline)
        return base::fail(base::Code::unavailable, "server " + server.name +
                                                       " has not confirmed the upgrade of table " + map.name +
                                                       "; start it or run zkctl node dead, then retry");
      tool.loop().run_for(std::chrono::milliseconds(20), [] { return false; });
    }
  }
  return base::ok();
}

base::Status require_no_reserved_key(client::Client& client, const std::string& table, base::Duration timeout) {
  model::ScanRequest request;
  request.table = table;
  request.begin = request.end = model::kRedisReservedPrefix;
  request.end.back()++;
  request.level = model::Level::linearizable;
  request.keys_only = true;
  do {
    const auto scan = [&](const auto& done) { client.scan(request, timeout, done); };
    TRY_ASSIGN(const auto page, client::await<model::ScanReply>(client.loop(), 2 * timeout, scan));
    if (!page.records.empty())
      return base::fail(base::Code::conflict,
                        "key '" + base::escape(page.records.front().key) + "' of table " + table +
                            " has the prefix that redis_format 4 reserves; rename or delete such keys or, if they "
                            "come from a dump, load it into a table created with --redis");
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  return base::ok();
}

}  // namespace

base::Status prepare_redis_upgrade(Tool& tool, const std::string& table, base::Duration timeout) {
  TRY_ASSIGN(const auto before, tool.map(table, timeout));
  if (model::redis_format(before->options) == model::RedisFormat::paged) return base::ok();
  TRY_ASSIGN(auto* md, tool.md());
  TRY_ASSIGN(auto* servers, tool.servers());
  client::MdMaps maps(*md);
  client::Client client(tool.loop(), *servers, maps, {.identity = tool.identity(), .retry = {}});
  TRY(client::require_roles(client, {.reads = {table}, .is_operator = true}, timeout));
  TRY_ASSIGN(const auto marked, set_redis_format(tool, table, model::kRedisUpgradingValue, timeout));
  const auto check = [&]() -> base::Status {
    const auto fetch = [&](const auto& done) { client.with_map(table, marked.txnseq, done); };
    TRY_ASSIGN(const auto map, client::await<client::MapPtr>(tool.loop(), timeout, fetch));
    TRY(await_gateway_fence(tool, *map, timeout));
    return require_no_reserved_key(client, table, timeout);
  };
  auto ready = check();
  if (!ready && !set_redis_format(tool, table, model::kRedisPlainValue, timeout))
    ready.error().text += "; the table is still marked as upgrading; run zkctl table set " + table + " redis_format 1";
  return ready;
}

}  // namespace cantle::zkctl
