#include "cmd/respgate/shared/locality.h"

#include <unistd.h>
#include <uv.h>

#include <array>
#include <set>
#include <span>

#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/control/hosts/server_hosts.h"

namespace cantle::respgate {

namespace {

constexpr std::chrono::seconds kPlacementRefresh{2};

// This machine's host name and IP addresses.
std::set<std::string> machine_names() {
  std::array<char, 256> text{};
  ::gethostname(text.data(), text.size() - 1);
  std::set<std::string> names{hosts::canonical_name(text.data()), "localhost"};
  uv_interface_address_t* list = nullptr;
  int count = 0;
  if (uv_interface_addresses(&list, &count) != 0) return names;
  for (const auto& each : std::span(list, static_cast<size_t>(count)))
    if (uv_ip_name(reinterpret_cast<const sockaddr*>(&each.address), text.data(), text.size()) == 0)
      names.emplace(text.data());
  uv_free_interface_addresses(list, count);
  return names;
}

// A server without a TCP address can be used only on its own machine.
std::vector<std::string> servers_at(const client::Servers& servers, const std::set<std::string>& names) {
  std::vector<std::string> found;
  for (const auto& server : servers.all()) {
    const auto address = io::parse_address(server.active.tcp);
    if (server.active.role == coord::Role::partd && (!address || names.contains(hosts::canonical_name(address->host))))
      found.push_back(server.id.name);
  }
  return found;
}

}  // namespace

void Locality::update(const Table& table) {
  auto& client = table.client();
  if (auto map = client.map_in_hand(table.name()); map && map != map_) {
    placement_ = Placement::of(*map);
    map_ = std::move(map);
  }
  if (client.loop().now() < refresh_at_) return;
  refresh_at_ = client.loop().now() + kPlacementRefresh;
  client.refresh_in_background(table.name());
  client.servers().refresh([] {});
  servers_ = chosen_;
  if (servers_.empty()) servers_ = servers_at(client.servers(), {hosts::canonical_name(host_)});
  if (servers_.empty()) servers_ = servers_at(client.servers(), machine_names());
  for (const auto& name : chosen_)
    if (client.servers().find({name}) == nullptr && !std::exchange(warned_, true))
      base::log(base::Level::warn, "local_server_unknown",
                {{"server", name}, {"hint", "it is not running; compare --local-server with zkctl node list"}});
}

}  // namespace cantle::respgate
