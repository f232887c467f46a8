#include "cmd/partc-backup/mirror/cluster_site.h"

#include <csignal>

#include "cmd/partc-backup/catalog.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/tls.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/copy/roles.h"

namespace cantle::mirror {

ClusterSite::ClusterSite(partc::Tool& main, const Site& site) : flags_(main.flags()), tool_(flags_, main.loop()) {
  flags_.coord = site.coord;
  flags_.cluster = site.cluster;
  flags_.token_file = site.token_file;
}

base::Result<std::unique_ptr<ClusterSite>> ClusterSite::connect(partc::Tool& main, const Site& site) {
  auto self = std::make_unique<ClusterSite>(main, site);
  main.loop().refresh_now();
  if (!site.tls_ca.empty()) TRY(self->use_tls(site));
  if (auto connected = self->tool_.require_coordination("mirror"); !connected)
    return base::fail(std::move(connected).error().wrap("cluster " + describe(site)));
  TRY_ASSIGN(const auto node, self->tool_.coordination().get(coord::Layout(site.cluster).format()));
  TRY_ASSIGN(const auto format, coord::parse_format(node.value));
  if (!site.uuid.none() && format.cluster != site.uuid)
    return base::fail(base::Code::identity, "cluster " + describe(site) +
                                                " is not the one that this mirror was started with; correct the "
                                                "address, or start a new mirror in another directory");
  self->uuid_ = format.cluster;
  if (!site.tls_ca.empty()) main.loop().set_tls_for(self->uuid_.view(), main.loop().tls_for(site.coord));
  TRY_ASSIGN(self->client_, self->tool_.client());
  return self;
}

base::Status ClusterSite::use_tls(const Site& site) {
  const io::TlsSettings settings{.ca = site.tls_ca, .cert = site.tls_cert, .key = site.tls_key};
  auto loaded = io::Tls::load(settings);
  if (!loaded) return base::fail(std::move(loaded).error().wrap("TLS files for cluster " + describe(site)));
  tool_.loop().set_tls_for(site.coord, *loaded);
  reload_.emplace(tool_.loop(), SIGHUP, [this, settings, tls = *loaded] {
    if (const auto status = tls->reload(settings); !status)
      tool_.report(status.error().code, "warning: cannot reload the TLS files: " + status.error().text);
  });
  return base::ok();
}

base::Result<client::MapPtr> ClusterSite::find(const std::string& table) {
  tool_.loop().refresh_now();
  auto map = client::Rebalancer(tool_.coordination(), tool_.metadata()).map(table);
  if (!map && map.error().code == base::Code::no_such_table) return nullptr;
  return map;
}

base::Result<std::vector<client::MapPtr>> ClusterSite::find(const std::set<std::string>& tables,
                                                            base::Duration timeout) {
  std::vector<client::MapPtr> maps;
  for (const auto& table : tables) {
    TRY_ASSIGN(auto map, find(table));
    if (map && map->replication == model::Replication::quorum && !map->options.contains(model::kRestoringOption))
      maps.push_back(std::move(map));
  }
  // Lost coordination data must not look like dropped tables.
  if (maps.size() != tables.size()) TRY(partc::read_catalog(tool_, timeout));
  return maps;
}

base::Result<model::Mark> ClusterSite::mark(const std::vector<client::MapPtr>& tables, base::Duration timeout) {
  return client::Marker(*client_).take(client::mark_request(tables), timeout);
}

base::Result<uint64_t> ClusterSite::close(const std::vector<client::MapPtr>& tables, base::Duration timeout) {
  return timelines(timeout).close(*client_, tables);
}

base::Status ClusterSite::open(const std::vector<client::MapPtr>& tables, base::Duration timeout) {
  return timelines(timeout).open(*client_, tables);
}

base::Status ClusterSite::require_roles(const std::set<std::string>& tables, base::Duration timeout) {
  auto status =
      client::require_roles(*client_, {.writes = {tables.begin(), tables.end()}, .is_operator = true}, timeout);
  if (status) return status;
  return base::fail(std::move(status).error().wrap("cluster " + describe({flags_.coord, flags_.cluster})));
}

}  // namespace cantle::mirror
