#include "cmd/partc/mirror/cluster_site.h"

#include "lib/client/rebalancer.h"
#include "lib/io/loop.h"
#include "lib/model/fence.h"

namespace cantle::mirror {

std::string describe(const Site& site) { return site.cluster + " at " + site.coord; }

ClusterSite::ClusterSite(partc::Tool& main, const Site& site) : flags_(main.flags()), tool_(flags_, main.loop()) {
  flags_.coord = site.coord;
  flags_.cluster = site.cluster;
  flags_.token_file = site.token_file;
}

base::Result<std::unique_ptr<ClusterSite>> ClusterSite::connect(partc::Tool& main, const Site& site) {
  auto self = std::make_unique<ClusterSite>(main, site);
  main.loop().refresh_now();
  if (auto connected = self->tool_.require_coordination("mirror"); !connected)
    return base::fail(std::move(connected).error().wrap("cluster " + describe(site)));
  TRY_ASSIGN(const auto node, self->tool_.coordination().get(coord::Layout(site.cluster).format()));
  TRY_ASSIGN(const auto format, coord::parse_format(node.value));
  if (!site.uuid.none() && format.cluster != site.uuid)
    return base::fail(base::Code::identity,
                      "cluster " + describe(site) + " was created again; start a new mirror in another directory");
  if (format.format < model::kFenceFormat)
    return base::fail(base::Code::invalid, "a mirror needs cluster format " + std::to_string(model::kFenceFormat) +
                                               "; upgrade all servers of " + describe(site) +
                                               ", then run zkctl upgrade");
  self->uuid_ = format.cluster;
  TRY_ASSIGN(self->client_, self->tool_.client());
  return self;
}

base::Result<client::MapPtr> ClusterSite::find(const std::string& table) {
  tool_.loop().refresh_now();
  auto map = client::Rebalancer(tool_.coordination(), tool_.metadata()).map(table);
  if (!map && map.error().code == base::Code::no_such_table) return nullptr;
  return map;
}

base::Result<std::vector<client::MapPtr>> ClusterSite::find(const std::set<std::string>& tables) {
  std::vector<client::MapPtr> maps;
  for (const auto& table : tables) {
    TRY_ASSIGN(auto map, find(table));
    if (map) maps.push_back(std::move(map));
  }
  return maps;
}

base::Result<uint64_t> ClusterSite::fence(const std::vector<client::MapPtr>& tables, bool closed,
                                          base::Duration timeout) {
  TRY_ASSIGN(const auto mark, client::Marker(*client_).fence(tables, closed, timeout));
  return mark.ranges.empty() ? 0 : mark.ranges.front().fence;
}

}  // namespace cantle::mirror
