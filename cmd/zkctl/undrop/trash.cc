#include "cmd/zkctl/undrop/trash.h"

#include <algorithm>
#include <map>
#include <utility>

#include "cmd/zkctl/poll.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/messages/storage_messages.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl::undrop {
namespace {

using base::Code;
using base::fail;
using DroppedTables = std::map<model::TableUuid, coord::DroppedTable>;
using Usages = std::map<model::ServerId, base::Result<model::StorageUsage>>;

// The copy is written to the journal and to the index, which also has overhead.
constexpr uint64_t kSpaceFactor = 3;

void add_to_list(std::string& list, const std::string& item) { list.append(list.empty() ? "" : ", ").append(item); }

base::Result<DroppedTables> dropped_as(Tool& tool, const std::string& table) {
  TRY(tool.cluster());
  TRY(tool.session().sync(tool.at().root()));
  TRY_ASSIGN(const auto values, client::read_children(tool.session(), tool.at().dropped()));
  DroppedTables found;
  for (const auto& [name, text] : values) {
    const auto uuid = model::parse_id<model::TableUuid>(name);
    auto dropped = coord::parse_dropped_table(text);
    if (uuid && dropped && (name == table || dropped->name == table)) found.emplace(*uuid, std::move(*dropped));
  }
  if (found.empty())
    return fail(Code::no_such_table, "no table " + base::excerpt(table) + " was dropped; see zkctl trash list");
  return found;
}

// A dropped table stays listed until its live servers have moved their replicas to the trash.
base::Status wait_until_trashed(Tool& tool, const DroppedTables& dropped, base::Duration timeout) {
  const auto deadline = tool.loop().refresh_now() + timeout;
  for (;;) {
    TRY_ASSIGN(const auto tables, tool.tables());
    const auto listed = [&](const TableEntry& t) { return t.config && dropped.contains(t.config->table_uuid); };
    if (std::ranges::none_of(tables, listed) || tool.loop().refresh_now() >= deadline) return base::ok();
    tool.loop().run_for(std::chrono::milliseconds(50), [] { return false; });
  }
}

base::Result<Usages> survey(Tool& tool, base::Duration timeout) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  Usages usages;
  Poll poll(tool, timeout);
  for (const auto& [id, node] : nodes) {
    if (!node.info || node.info->role != coord::Role::partd) continue;
    if (node.live())
      poll.ask(node, kRpc.storage_usage, model::NoFields{}, usages);
    else if (!node.info->dead)
      usages.emplace(id, fail(Code::unavailable, "down"));
  }
  poll.wait();
  for (const auto& [id, usage] : usages)
    if (!usage && usage.error().code == Code::denied) return fail(usage.error());
  return usages;
}

const model::TableUsage* usage_of(const base::Result<model::StorageUsage>& usage, const model::TableUuid& table) {
  if (!usage) return nullptr;
  const auto found = std::ranges::find(usage->trash, table, &model::TableUsage::table);
  return found == usage->trash.end() ? nullptr : &*found;
}

// Never guesses: the newest table of a name may be an empty replacement, or the result of an interrupted undrop.
base::Result<model::TableUuid> the_only_one(const DroppedTables& dropped, const Usages& usages,
                                            const std::string& silent) {
  std::map<uint64_t, std::vector<std::string>> by_expiry;
  std::vector<model::TableUuid> found;
  for (const auto& entry : dropped) {
    model::TableUsage total;
    for (const auto& [server, usage] : usages)
      if (const auto* part = usage_of(usage, entry.first)) {
        total.replicas += part->replicas;
        total.records += part->records;
        total.expires_ms = std::max(total.expires_ms, part->expires_ms);
      }
    if (total.replicas == 0) continue;
    found.push_back(entry.first);
    by_expiry[total.expires_ms].push_back(to_string(entry.first) + " (" + std::to_string(total.records) +
                                          " records in all replicas)");
  }
  const auto& name = dropped.begin()->second.name;
  if (found.size() == 1) return found.front();
  if (found.empty() && !silent.empty())
    return fail(Code::unavailable, "no server that answers has table " + name + " in its trash; start " + silent);
  if (found.empty())
    return fail(Code::no_such_table,
                "table " + name + " has expired from the trash or was purged; restore a backup with partc restore");
  std::string list;
  for (const auto& [expiry, tables] : by_expiry)
    for (const auto& table : tables) add_to_list(list, table);
  return fail(Code::conflict,
              "several tables named " + name + " are in the trash; give one UUID, oldest first: " + list);
}

base::Status add_replicas(Tool& tool, const model::ServerId& server, base::Duration timeout, Trashed& trashed) {
  model::TrashListRequest request{.table_uuid = trashed.uuid};
  for (bool more = true; more;) {
    TRY_ASSIGN(auto reply, rpc::ask(tool, server, kRpc.trash_list, request, timeout));
    for (auto& replica : reply.replicas) trashed.replicas.push_back({server, std::move(replica)});
    request.skip += reply.replicas.size();
    more = reply.more && !reply.replicas.empty();
  }
  return base::ok();
}

bool lacks_space(Tool& tool, const model::ServerId& server, uint64_t bytes, base::Duration timeout) {
  const auto status = tool.status_of(server, "", timeout);
  return status && std::ranges::any_of(status->counts, [&](const auto& count) {
           return (count.name == "disk_free_bytes" || count.name == "index_disk_free_bytes") &&
                  count.value / kSpaceFactor < bytes;
         });
}

}  // namespace

base::Result<Trashed> find_in_trash(Tool& tool, const std::string& table, base::Duration timeout) {
  TRY_ASSIGN(auto dropped, dropped_as(tool, table));
  TRY(wait_until_trashed(tool, dropped, timeout));
  TRY_ASSIGN(const auto usages, survey(tool, timeout));
  Trashed trashed;
  for (const auto& [server, usage] : usages)
    if (!usage) add_to_list(trashed.silent, server.name + " (" + usage.error().text + ")");
  TRY_ASSIGN(trashed.uuid, the_only_one(dropped, usages, trashed.silent));
  trashed.table = std::move(dropped.at(trashed.uuid));
  for (const auto& [server, usage] : usages) {
    const auto* part = usage_of(usage, trashed.uuid);
    if (part == nullptr) continue;
    if (const auto listed = add_replicas(tool, server, timeout, trashed); !listed)
      add_to_list(trashed.silent, server.name + " (" + listed.error().text + ")");
    if (lacks_space(tool, server, part->bytes, timeout)) add_to_list(trashed.crowded, server.name);
  }
  return trashed;
}

}  // namespace cantle::zkctl::undrop
