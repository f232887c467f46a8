#include "lib/control/partc/tool.h"

#include <cstdio>
#include <utility>

#include "lib/common/base/printable.h"
#include "lib/client/await.h"
#include "lib/client/cluster/cluster.h"
#include "lib/control/cluster/listing.h"
#include "lib/client/endpoints/endpoints.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/client/route_maps.h"
#include "lib/client/servers.h"
#include "lib/client/transport/connections.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/io/loop.h"

namespace cantle::partc {

using base::Code;

constexpr base::Duration kDistantListing = std::chrono::milliseconds(10);
constexpr size_t kPreconnectMax = 9;  // per role

struct Tool::Parts {
  explicit Parts(io::Loop* shared)
      : own_loop(shared == nullptr ? std::make_unique<io::Loop>() : nullptr), loop(own_loop ? *own_loop : *shared) {}
  std::unique_ptr<io::Loop> own_loop;  // built first, dies last
  io::Loop& loop;
  std::unique_ptr<client::Cluster> coord;  // null while only endpoints are used
  rpc::Identity identity;
  std::unique_ptr<client::MdMaps> md_maps;
  client::RouteMaps route_maps;
  std::unique_ptr<client::FallbackMaps> maps;
  std::vector<io::Address> addresses;
  std::string expected_cluster;
  std::unique_ptr<client::Endpoints> endpoints;
  std::unique_ptr<client::Client> client;
  coord::LoopTimers timers{loop};
  bool distant = false;

  // Saves round trips by connecting while the map is fetched. In a large cluster, most connections would be wasted.
  void preconnect(coord::Role role) {
    auto entries = coord ? coord->servers().all() : endpoints->all();
    std::erase_if(entries, [&](const auto& entry) { return !entry.live || entry.active.role != role; });
    if (entries.size() > kPreconnectMax) return;
    for (const auto& entry : entries)
      role == coord::Role::mdserver ? coord->md().preconnect(entry.id) : client->connections().preconnect(entry.id);
  }
};

Tool::Tool(const daemon::GlobalFlags& flags) : flags_(flags), parts_(std::make_unique<Parts>(nullptr)) {}
Tool::Tool(const daemon::GlobalFlags& flags, io::Loop& loop) : flags_(flags), parts_(std::make_unique<Parts>(&loop)) {}
Tool::~Tool() = default;

io::Loop& Tool::loop() { return parts_->loop; }
coord::SyncSession& Tool::coordination() { return parts_->coord->session(); }
client::MdClient& Tool::metadata() { return parts_->coord->md(); }
const model::ClusterUuid& Tool::cluster_uuid() const { return parts_->identity.cluster; }

base::Status Tool::use_endpoints(const std::vector<std::string>& endpoints, const std::string& cluster) {
  TRY_ASSIGN(parts_->addresses, client::parse_endpoints(endpoints));
  parts_->expected_cluster = cluster;
  return base::ok();
}

base::Status Tool::require_coordination(const std::string& subcommand) {
  if (!parts_->addresses.empty() && flags_.coord.empty())
    return base::fail(Code::usage, subcommand + " needs the coordination service, not only endpoints; set --coord URL");
  TRY(connect());
  TRY(connect_coordination());
  if (parts_->endpoints && parts_->endpoints->cluster() != parts_->identity.cluster)
    return base::fail(Code::identity, "--endpoints and --coord name different clusters; correct or remove one");
  return base::ok();
}

base::Status Tool::connect() {
  if (parts_->coord || parts_->endpoints) return base::ok();
  TRY_ASSIGN(parts_->identity.token, daemon::read_token(flags_));
  parts_->identity.role = "client";
  return parts_->addresses.empty() ? connect_coordination() : connect_endpoints();
}

base::Status Tool::connect_endpoints() {
  auto endpoints = std::make_unique<client::Endpoints>(parts_->loop, parts_->addresses, parts_->identity);
  const auto begun = parts_->loop.refresh_now();
  constexpr base::Duration kLimit = std::chrono::seconds(15);  // the resolver waits 5 s for each silent name server
  TRY(client::await<base::Nothing>(parts_->loop, kLimit + kSlack,
                                   [&](auto done) { endpoints->connect(kLimit, std::move(done)); }));
  if (!parts_->expected_cluster.empty() && endpoints->cluster_name() != parts_->expected_cluster)
    return base::fail(Code::identity, "the endpoints belong to cluster " + endpoints->cluster_name() + ", not " +
                                          parts_->expected_cluster + "; check --endpoints and --cluster");
  parts_->endpoints = std::move(endpoints);
  parts_->distant = parts_->loop.now() - begun >= kDistantListing;
  return base::ok();
}

base::Status Tool::connect_coordination() {
  if (parts_->coord) return base::ok();
  auto cluster = std::make_unique<client::Cluster>(
      parts_->loop, flags_,
      client::Cluster::Options{.role = parts_->identity.role, .read_only = true, .token = parts_->identity.token});
  TRY(cluster->start());
  parts_->identity = cluster->identity();
  parts_->coord = std::move(cluster);
  parts_->md_maps = std::make_unique<client::MdMaps>(metadata());
  parts_->maps = std::make_unique<client::FallbackMaps>(*parts_->md_maps, parts_->route_maps, parts_->timers);
  return base::ok();
}

base::Result<client::Client*> Tool::client(const client::RetryOptions& retry) {
  if (!parts_->client) {
    TRY_ASSIGN(parts_->client, another_client(retry));
    if (guards_redis_values) parts_->client->connections().guard_redis_values();
    parts_->client->connections().allow_reserved(!hides_reserved);
    if (!parts_->coord && parts_->distant) parts_->preconnect(coord::Role::partd);
    if (!parts_->coord) return parts_->client.get();
    parts_->route_maps.attach(*parts_->client);
    TRY(parts_->coord->connect());
    if (coord::zk::is_zookeeper_url(flags_.coord) && parts_->coord->listing_time() >= kDistantListing)
      for (const auto role : {coord::Role::mdserver, coord::Role::partd}) parts_->preconnect(role);
  }
  return parts_->client.get();
}

base::Result<std::unique_ptr<client::Client>> Tool::another_client(const client::RetryOptions& retry) {
  TRY(connect());
  client::ClientOptions options;
  options.identity = parts_->identity;
  options.retry = retry;
  if (!parts_->coord)
    return std::make_unique<client::Client>(parts_->loop, *parts_->endpoints, *parts_->endpoints, std::move(options));
  return std::make_unique<client::Client>(parts_->loop, parts_->coord->servers(), *parts_->maps, std::move(options));
}

base::Result<std::vector<model::ServerId>> Tool::partition_servers() {
  TRY(connect());
  if (!parts_->coord)
    return client::await<std::vector<model::ServerId>>(parts_->loop, client::kMapTimeout + kSlack,
                                                       [&](auto done) { parts_->endpoints->members(std::move(done)); });
  TRY_ASSIGN(const auto infos, client::list_servers(coordination(), parts_->coord->layout().infos(), coord::parse_info));
  std::vector<model::ServerId> servers;
  for (const auto& [id, info] : infos)
    if (info.role == coord::Role::partd && !info.dead) servers.push_back(id);
  return servers;
}

base::Result<client::MapPtr> Tool::map(const std::string& table, base::Duration timeout) {
  TRY_ASSIGN(auto* c, client());
  return client::await<client::MapPtr>(
      parts_->loop, timeout, [&](client::Done<client::MapPtr> done) { c->with_map(table, {}, std::move(done)); });
}

base::Result<model::Level> parse_level(const std::string& word) {
  using model::Level;
  if (word.empty()) return Level::unspecified;
  for (const auto level : {Level::one, Level::majority, Level::all, Level::linearizable, Level::session, Level::any})
    if (word == to_string(level)) return level;
  return base::fail(Code::usage, "unknown level " + base::excerpt(word) +
                                     "; use one, majority or all, or for reads linearizable, session or any");
}

void Tool::report(base::Code code, const std::string& text) const {
  if (flags_.format != daemon::Format::json) return warn(text);
  daemon::print_error("partc", {code, text}, flags_.format);
}

void warn(std::string_view text) { std::fprintf(stderr, "partc: %s\n", base::printable(text).c_str()); }

void suggest_escaped(const Tool& tool, cli::KeyLook least) {
  static bool printed = false;
  if (cli::suspect_key().look >= least && !std::exchange(printed, true))
    tool.report(base::Code::not_found, "warning: " + cli::escaped_hint(cli::suspect_key().text));
}

std::string size_text(double bytes) {
  const char* const units[] = {"B", "kB", "MB", "GB", "TB"};
  int unit = 0;
  while (bytes >= 1000 && unit < 4) bytes /= 1000, ++unit;
  char text[32];
  std::snprintf(text, sizeof text, unit == 0 || bytes >= 100 ? "%.0f %s" : "%.1f %s", bytes, units[unit]);
  return text;
}

std::string duration_text(base::Duration d) {
  const double seconds = std::chrono::duration<double>(d).count();
  char text[32];
  if (seconds < 1e-3)
    std::snprintf(text, sizeof text, "%.0f us", seconds * 1e6);
  else if (seconds < 1)
    std::snprintf(text, sizeof text, "%.1f ms", seconds * 1e3);
  else
    std::snprintf(text, sizeof text, seconds < 100 ? "%.1f s" : "%.0f s", seconds);
  return text;
}

}  // namespace cantle::partc
