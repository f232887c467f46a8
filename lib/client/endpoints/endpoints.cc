#include "lib/client/endpoints/endpoints.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "lib/common/base/printable.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/resolver.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/unknown_method.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::client {

using base::Code;

base::Result<std::vector<io::Address>> parse_endpoints(const std::vector<std::string>& items) {
  std::vector<io::Address> addresses;
  for (const auto& item : items) {
    std::istringstream list(item);
    for (std::string text; std::getline(list >> std::ws, text, ',');) {
      text.erase(text.find_last_not_of(" \t\r\n") + 1);
      if (text.empty()) continue;
      auto address = io::parse_address(text);
      if (!address && text.contains("://"))
        return base::fail(Code::usage, "endpoints: " + base::excerpt(text) +
                                           " is a URL; give partd addresses as host:port or unix:/path, such as "
                                           "db1:7410,db2:7410");
      if (!address) return base::fail(Code::usage, "endpoints: " + address.error().text);
      addresses.push_back(std::move(*address));
    }
  }
  if (addresses.empty() || addresses.size() > kEndpointsMax)
    return base::fail(Code::usage, "endpoints: give 1 to " + std::to_string(kEndpointsMax) +
                                       " partd addresses, such as db1:7410,db2:7410");
  return addresses;
}

Endpoints::Endpoints(io::Loop& loop, std::vector<io::Address> addresses, rpc::Identity identity)
    : loop_(loop), seeds_(std::move(addresses)), pool_(loop, std::move(identity)) {
  pool_.assign(seeds_);
}

const ServerEntry* Endpoints::find(const model::ServerId& id) const {
  const auto it = known_.find(id);
  return it == known_.end() ? nullptr : &it->second;
}

std::vector<ServerEntry> Endpoints::all() const {
  std::vector<ServerEntry> entries;
  entries.reserve(known_.size());
  for (const auto& [id, entry] : known_) entries.push_back(entry);
  return entries;
}

void Endpoints::refresh(std::function<void()> done) {
  if (waiting_.empty() && loop_.now() < next_discovery_) return timers_.after({}, std::move(done));
  discover([done = std::move(done)](const base::Status&) { done(); });
}

void Endpoints::discover(Done<base::Nothing> done) {
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  tasks_.run(list({}), [this](const base::Result<model::ServersReply>& reply) {
    if (reply) learn(*reply);
    denial_ = !reply && reply.error().code == Code::denied ? std::optional(reply.error()) : std::nullopt;
    next_discovery_ = loop_.now() + kServersRefreshMin;
    if (!known_.empty()) periodic_.start(kDiscoverEvery);
    for (auto& waiter : std::exchange(waiting_, {})) waiter(reply ? base::ok() : base::fail(reply.error()));
  });
}

void Endpoints::connect(base::Duration limit, Done<base::Nothing> done) {
  tasks_.run(discover_until(loop_.now() + limit), std::move(done));
}

io::Task<> Endpoints::discover_until(base::Instant deadline) {
  const auto resolving = [](const io::Address& seed) { return io::Lookup::in_progress(seed.host); };
  for (bool slow_names = false;; slow_names = true) {
    auto status = co_await io::await_result([this](const auto& done) { discover(done); });
    if (status || status.error().code != Code::unavailable || loop_.now() + kMapTimeout > deadline ||
        !(slow_names || std::ranges::any_of(seeds_, resolving)))
      co_return status;
    co_await io::sleep(timers_, kServersRefreshMin);
  }
}

void Endpoints::members(Done<std::vector<model::ServerId>> done) {
  tasks_.run(list({.members = true}), [done = std::move(done)](const base::Result<model::ServersReply>& reply) {
    if (!reply) return done(base::fail(reply.error()));
    std::vector<model::ServerId> ids;
    ids.reserve(reply->servers.size());
    for (const auto& server : reply->servers) ids.push_back(server.server);
    done(std::move(ids));
  });
}

io::Task<model::ServersReply> Endpoints::list(model::ServersRequest request) {
  model::ServersReply reply;
  const auto accept = [&](std::string_view bytes) -> base::Status {
    TRY_ASSIGN(reply, wire::decode<model::ServersReply>(bytes));
    if (!cluster().none() && reply.cluster_uuid != cluster())
      return base::fail(Code::unavailable, "the server belongs to another cluster");
    if (reply.servers.empty()) return base::fail(Code::unavailable, "the server is starting");
    return base::ok();
  };
  auto status = co_await pool_.ask(kRpc.servers, wire::encode(request), kMapTimeout, accept);
  if (status) co_return reply;
  if (model::is_unknown_method(status.error()))
    status.error().text = "the endpoints cannot list the servers; use the addresses of partd servers";
  co_return base::fail(status.error());
}

void Endpoints::learn(const model::ServersReply& reply) {
  pool_.pin(reply.cluster_uuid);
  cluster_name_ = reply.cluster;
  if (reply.current)
    for (auto& [id, entry] : known_) entry.live = false;
  for (const auto& server : reply.servers) {
    const auto* known = find(server.server);
    const bool registered = reply.current && server.live;
    if (known != nullptr && !registered && known->active.incarnation >= server.incarnation) continue;
    auto& entry = known_[server.server];
    entry.id = server.server;
    entry.active.tcp = server.tcp;
    entry.active.verdict = server.verdict;
    entry.active.unix_socket = server.unix_path;
    entry.active.incarnation = server.incarnation;
    entry.live = server.live;
  }
  auto addresses = seeds_;
  for (const bool live : {true, false})
    for (const auto& [id, entry] : known_)
      if (entry.live == live)
        if (auto address = entry.address()) addresses.push_back(std::move(*address));
  pool_.assign(addresses);
  if (!reply.current) pool_.rotate();
}

void Endpoints::fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
                      Done<MapPtr> done) {
  tasks_.run(fetch_map(table, std::move(have), at_least, timeout), std::move(done));
}

io::Task<MapPtr> Endpoints::fetch_map(std::string table, MapPtr have, model::TxnSeq at_least, base::Duration timeout) {
  const auto deadline = loop_.now() + timeout;
  while (known_.empty()) CO_TRY(co_await io::await_result([this](const auto& done) { discover(done); }));
  model::RouteRequest request;
  request.table = table;
  request.full = true;
  request.txnseq = at_least;
  MapPtr map;
  const auto accept = [&](std::string_view bytes) -> base::Status {
    TRY_ASSIGN(const auto reply, wire::decode<model::RouteReply>(bytes));
    TRY_ASSIGN(const auto file, wire::decode_whole_map(reply.map));
    if (file.map->txnseq < at_least) return base::fail(Code::unavailable, "its partition map is out of date");
    map = file.map;
    return base::ok();
  };
  CO_TRY(co_await pool_.ask(kRpc.route, wire::encode(request), deadline - loop_.now(), accept));
  // The caller doubts its map. If this server has no newer one, it may be cut off from the others.
  if (have && map->txnseq <= have->txnseq) pool_.rotate();
  co_return map;
}

}  // namespace cantle::client
