#include "cmd/zkctl/tool.h"

#include <unistd.h>

#include <csignal>

#include "lib/common/base/text.h"
#include "lib/control/hosts/server_hosts.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {

using base::Code;
using base::fail;
using model::ServerId;

base::Result<coord::SyncSession*> Tool::coord(bool must_exist, base::Duration timeout) {
  TRY(cluster_.open(must_exist, timeout));
  return &cluster_.session();
}

base::Result<coord::Format> Tool::cluster() {
  TRY(cluster_.open());
  auto found = cluster_.format();
  if (!found && found.error().code == Code::not_found)
    found.error().text += ", or use zkctl rebuild if its coordination data was lost";
  return found;
}

base::Status Tool::connect_servers() {
  TRY(cluster());
  return cluster_.connect();
}

base::Result<client::MdClient*> Tool::md() {
  TRY(connect_servers());
  return &cluster_.md();
}

base::Result<client::Servers*> Tool::servers() {
  TRY(connect_servers());
  return &cluster_.servers();
}

namespace {

TableEntry read_table(coord::SyncSession& session, const coord::Layout& at, const std::string& d) {
  TableEntry entry;
  entry.distribution = d;
  const auto parsed = coord::parse_distribution(d);
  if (!parsed) return entry.damage = parsed.error().text, entry;
  entry.keyspace = parsed->keyspace;
  entry.name = parsed->table;
  const auto node = session.get(at.config(d));
  if (!node) return entry.damage = node.error().text, entry;
  entry.version = node->stat.version;
  auto config = model::parse_table_config(node->value);
  if (config)
    entry.config = std::move(*config);
  else
    entry.damage = config.error().text;
  return entry;
}

// A dropped table's configuration is removed together with its directory, so that is not damage.
bool was_removed(coord::SyncSession& session, const std::string& directory) {
  const auto found = session.exists(directory);
  return !found && found.error().code == Code::not_found;
}

}  // namespace

base::Result<std::vector<TableEntry>> Tool::tables() {
  TRY(cluster());
  TRY(cluster_.session().sync(at().root()));
  TRY_ASSIGN(const auto names, cluster_.session().children_or_none(at().distributions()));
  std::vector<TableEntry> list;
  for (const auto& d : names) {
    auto entry = read_table(cluster_.session(), at(), d);
    if (entry.config || !was_removed(cluster_.session(), at().table(d))) list.push_back(std::move(entry));
  }
  return list;
}

base::Result<TableEntry> Tool::table(const std::string& name) {
  TRY_ASSIGN(auto list, tables());
  for (auto& entry : list)
    if (entry.name == name && entry.config) return std::move(entry);
  return fail(Code::no_such_table, "table " + name + " does not exist");
}

base::Result<NodeEntry> Tool::node(const std::string& id) {
  TRY_ASSIGN(const auto all, nodes());
  const auto it = all.find(ServerId{id});
  if (it == all.end()) return fail(Code::not_found, "unknown server " + id + "; see zkctl node list");
  return it->second;
}

base::Result<std::map<ServerId, NodeEntry>> Tool::nodes() {
  TRY(cluster());
  TRY(cluster_.session().sync(at().root()));
  std::map<ServerId, NodeEntry> list;
  const auto entry = [&](const std::string& name) -> NodeEntry& {
    auto& e = list[ServerId{name}];
    e.id = ServerId{name};
    return e;
  };
  TRY_ASSIGN(const auto actives, client::list_servers(session(), at().active(), coord::parse_active));
  for (const auto& [id, active] : actives) entry(id.name).active = active;
  TRY_ASSIGN(auto infos, client::list_servers(session(), at().infos(), coord::parse_info));
  const auto located = hosts::locate(infos, actives);
  for (const auto& [id, info] : infos) {
    entry(id.name).info = info;
    entry(id.name).host = located.for_placement(id);
  }
  TRY_ASSIGN(const auto versions, client::list_servers(session(), at().versions(), coord::parse_version));
  for (const auto& [id, version] : versions) entry(id.name).version = version;
  return list;
}

base::Result<client::MdClient::MapPtr> Tool::map(const std::string& table, base::Duration timeout) {
  TRY_ASSIGN(auto* client, md());
  return client::wait_for<client::MdClient::MapPtr>(
      loop_, timeout + std::chrono::seconds(1), [&](auto done) { client->get(table, {}, timeout, std::move(done)); });
}

base::Result<std::vector<client::MdClient::MapPtr>> Tool::maps(base::Duration timeout) {
  TRY_ASSIGN(const auto list, tables());
  std::vector<std::string> names;
  for (const auto& t : list)
    if (t.config && !t.config->dropped) names.push_back(t.name);
  if (names.empty()) return {};
  TRY(connect_servers());
  return client::read_table_maps(cluster_.md(), names, timeout);
}

base::Result<std::vector<client::MdClient::MapPtr>> Tool::readable_maps(base::Duration timeout) {
  constexpr base::Duration kPatience = std::chrono::seconds(2);
  struct Replies {
    std::map<std::string, client::MdClient::MapPtr> maps;
    size_t pending = 0;
  };
  TRY_ASSIGN(const auto list, tables());
  TRY_ASSIGN(auto* client, md());
  const auto patience = std::min(kPatience, timeout / 4);
  const auto replies = std::make_shared<Replies>();
  for (const auto& t : list) {
    if (!t.config || t.config->dropped || unreadable_.contains(t.name)) continue;
    auto& slot = replies->maps[t.name];
    ++replies->pending;
    client->get(t.name, {}, patience, [replies, &slot](const base::Result<client::MdClient::MapPtr>& map) {
      --replies->pending;
      slot = map.value_or(nullptr);
    });
  }
  loop_.run_for(patience, [&] { return replies->pending == 0; });
  std::vector<client::MdClient::MapPtr> maps;
  for (const auto& [name, map] : replies->maps) {
    if (!map) unreadable_.insert(name);
    if (map && !map->dropped) maps.push_back(map);
  }
  return maps;
}

base::Result<model::MdChangeReply> Tool::change(client::ChangeSpec spec, base::Duration timeout) {
  TRY_ASSIGN(auto* client, md());
  return client::wait_for<model::MdChangeReply>(loop_, timeout + std::chrono::seconds(1), [&](auto done) {
    client->change(std::move(spec), timeout, std::move(done));
  });
}

base::Result<std::string> Tool::ask(const ServerId& server, std::string_view method, const std::string& params,
                                    base::Duration timeout) {
  TRY(connect_servers());
  TRY(client::await_servers(loop_, cluster_.servers()));  // it may have come since, or with another address
  const auto* entry = cluster_.servers().find(server);
  if (!entry || !entry->live) return fail(Code::unavailable, server.name + " is not registered");
  TRY_ASSIGN(const auto address, entry->address());
  rpc::Peer peer(loop_, address, rpc::PeerOptions{.identity = identity()});
  return rpc::call_sync(loop_, peer, method, params, timeout);
}

base::Result<model::StatusReply> Tool::status_of(const ServerId& server, const std::string& table,
                                                 base::Duration timeout) {
  TRY_ASSIGN(const auto bytes, ask(server, kRpc.status, wire::encode(model::StatusRequest{table}), timeout));
  return wire::decode<model::StatusReply>(bytes);
}

bool Tool::interrupted() {
  if (!interrupt_) {
    interrupt_.emplace(loop_, SIGINT, [this] { interrupted_ = true; });
    terminate_.emplace(loop_, SIGTERM, [this] { interrupted_ = true; });
  }
  return interrupted_;
}

void Tool::pause(base::Duration time) {
  if (!interrupted()) loop_.run_for(time, [this] { return interrupted_; });
}

// --- Words -------------------------------------------------------------------------------------

base::Result<std::vector<ServerId>> parse_servers(const std::string& list) {
  std::vector<ServerId> servers;
  for (auto& name : split_list(list)) {
    if (auto valid = model::validate_server_id(name); !valid) return fail(Code::usage, valid.error().text);
    servers.push_back({std::move(name)});
  }
  return servers;
}

std::string_view name_of(model::PartitionState state) { return coord::region_state_name(coord::region_state(state)); }

}  // namespace cantle::zkctl
