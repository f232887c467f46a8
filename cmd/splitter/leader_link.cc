#include "cmd/splitter/leader_link.h"

#include <algorithm>

#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::splitter {
namespace {

constexpr base::Duration kLeaderStatusTimeout = std::chrono::seconds(2);

// Empty if the leader record cannot be read or names no leader.
model::ServerId recorded_leader(Cluster& cluster, const std::string& table, const model::Partition& p) {
  const auto node = cluster.coord().get(cluster.layout().government(coord::table_directory(table), p.region));
  const auto record = coord::parse_government(node ? node->value : "");
  const auto* leader = record ? model::find_voter(record->voters, record->leader) : nullptr;
  return leader != nullptr ? leader->server : model::ServerId{};
}

// Empty if the server does not answer.
std::set<model::ServerId> unreachable_from(Cluster& cluster, const model::ServerId& server, const std::string& table) {
  const auto reply =
      cluster.call(server, kRpc.status.c_str(), wire::encode(model::StatusRequest{table}), kLeaderStatusTimeout);
  const auto status = reply.and_then(wire::decode<model::StatusReply>);
  if (!status) return {};
  return {status->unreachable.begin(), status->unreachable.end()};
}

}  // namespace

base::Status check_leader_link(Cluster& cluster, const model::Metadata& map, const model::Partition& low,
                               const model::Partition& high) {
  if (map.replication != model::Replication::quorum) return base::ok();
  const auto first = recorded_leader(cluster, map.name, low), second = recorded_leader(cluster, map.name, high);
  if (first.name.empty() || second.name.empty() || first == second) return base::ok();
  auto unreachable = unreachable_from(cluster, first, map.name);
  if (!unreachable.contains(second)) return base::ok();
  unreachable.merge(unreachable_from(cluster, second, map.name));
  if (!unreachable.contains(first)) return base::ok();
  TRY_ASSIGN(const auto live, cluster.live());
  const size_t reached_by_both = std::ranges::count_if(
      low.assignments, [&](const auto& a) { return live.contains(a.server) && !unreachable.contains(a.server); });
  if (reached_by_both >= proto::majority_of(low.assignments.size())) return base::ok();
  return base::fail(base::Code::conflict, "cannot merge: " + first.name + " leads region " + to_string(low.region) +
                                              " and " + second.name + " leads region " + to_string(high.region) +
                                              ", but they cannot reach each other; repair the network between them "
                                              "(see zkctl status) and retry");
}

}  // namespace cantle::splitter
