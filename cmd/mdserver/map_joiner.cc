#include "cmd/mdserver/map_joiner.h"

#include "lib/common/base/log.h"

namespace cantle::mdserver {

constexpr base::Duration kJoinPollEvery = std::chrono::seconds(5);
constexpr size_t kJoinsMax = 64;  // at a time

MapJoiner::MapJoiner(io::Loop& loop, meta::Host& host, meta::Service& service, size_t copies)
    : host_(host), service_(service), copies_(copies), timer_(loop, [this] { poll(); }) {
  timer_.start(kJoinPollEvery, kJoinPollEvery);
}

bool MapJoiner::is_next(const model::TableConfig& config) const {
  if (config.dropped || config.metadata_servers.size() >= copies_) return false;
  const auto& nodes = host_.nodes();
  for (const auto& id : nodes.mdservers)
    if (!model::is_member(config, id) && nodes.infos.contains(id) && !nodes.infos.at(id).dead)
      return id == host_.self();
  return false;
}

void MapJoiner::poll() {
  for (const auto& [name, agent] : service_.tables()) {
    if (joining_.size() >= kJoinsMax) return;
    if (agent->config() == nullptr || !is_next(*agent->config()) || !joining_.insert(name).second) continue;
    agent->join(lifetime_.guard([this, table = name](const base::Result<model::MdMembersReply>& reply) {
      joining_.erase(table);
      if (reply) return base::log(base::Level::notice, "map-joined", {{"table", table}});
      base::log(base::Level::warn, "map-not-joined", {{"table", table}, {"error", reply.error().text}});
    }));
  }
}

}  // namespace cantle::mdserver
