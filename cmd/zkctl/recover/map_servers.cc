#include "cmd/zkctl/recover/map_servers.h"

#include <algorithm>
#include <chrono>

#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::recovery {

using base::Code;
using model::ServerId;

constexpr base::Duration kMapQueryTimeout = std::chrono::seconds(5);

bool has_current_map(zkctl::Tool& tool, const ServerId& server, const model::TableConfig& config) {
  const auto status = tool.ask(server, kRpc.status, wire::encode(model::StatusRequest{}), kMapQueryTimeout)
                          .and_then([](const std::string& bytes) { return wire::decode<model::MdStatusReply>(bytes); });
  return status && std::ranges::any_of(status->tables, [&](const model::MdTableStatus& t) {
           return t.table_uuid == config.table_uuid && t.current && t.txnseq >= config.metadata_txnseq;
         });
}

base::Result<model::TableConfig> remove_map_servers(zkctl::Tool& tool, const std::string& table,
                                                    const std::vector<ServerId>& down) {
  TRY_ASSIGN(const auto entry, tool.table(table));
  TRY_ASSIGN(auto nodes, tool.nodes());
  auto config = *entry.config;
  std::erase_if(config.metadata_servers, [&](const ServerId& id) { return std::ranges::count(down, id) != 0; });
  if (std::ranges::none_of(config.metadata_servers, [&](const ServerId& id) { return nodes[id].live(); }))
    return base::fail(Code::unavailable, "no other metadata server of table " + table +
                                             " is running; start one, or run zkctl recover if all are lost");
  for (const auto& id : config.metadata_servers)
    if (nodes[id].live() && !has_current_map(tool, id, config))
      return base::fail(Code::unavailable, id.name + " does not have the current map of table " + table +
                                               "; retry, or run zkctl recover if the servers that had it are lost");
  config.writer = "zkctl/" + to_string(model::ChangeId::draw(tool.random()));
  TRY(tool.session().set(tool.at().config(entry.distribution), to_text(config), entry.version));
  return config;
}

base::Result<std::string> map_from_partition_servers(zkctl::Tool& tool, const zkctl::TableEntry& table,
                                                     const std::vector<ServerId>& servers) {
  model::RouteRequest request;
  request.table = table.name;
  request.full = true;
  for (const auto& id : servers) {
    const auto reply = rpc::ask(tool, id, kRpc.route, request, kMapQueryTimeout);
    if (!reply) continue;
    if (const auto file = wire::decode_whole_map(reply->map); file && file->hash() == table.config->metadata_hash)
      return reply->map;
  }
  return base::fail(Code::not_found,
                    "no running server has the current map; start a metadata server that has it, or "
                    "see LOST METADATA SERVERS in cantle-operations(7)");
}

}  // namespace cantle::recovery
