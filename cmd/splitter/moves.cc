#include "cmd/splitter/moves.h"

#include <algorithm>
#include <cstdio>

#include "lib/common/base/random.h"
#include "lib/common/daemon/duration.h"
#include "lib/control/route/move_order.h"
#include "lib/control/route/topology.h"

namespace cantle::splitter {

using base::Code;
using model::ServerId;

namespace {
constexpr base::Duration kLookAgain = std::chrono::milliseconds(200);
}  // namespace

base::Result<std::vector<Move>> ordered_moves(Cluster& cluster, const model::Partition& partition,
                                              const std::vector<ServerId>& servers) {
  if (route::replacements(partition, servers).empty()) return std::vector<Move>();
  TRY_ASSIGN(const auto all, cluster.partition_servers());
  route::FailureDomains domains;
  for (const auto& server : all) {
    domains.hosts[server.id] = server.host;
    domains.racks[server.id] = server.rack;
  }
  return route::safe_replacements(partition, servers, domains);
}

std::string to_string(const std::vector<Move>& moves) {
  std::string text;
  for (const auto& m : moves) text += (text.empty() ? "" : ", ") + m.from.name + " -> " + m.to.name;
  return text;
}

base::Status check_target(Cluster& cluster, const ServerId& server) {
  TRY_ASSIGN(const auto active, cluster.registration(server));
  if (!active || active->role != coord::Role::partd)
    return base::fail(Code::conflict,
                      "partition server " + server.name + " is not registered; check the name or start the server");
  TRY_ASSIGN(const auto info, cluster.info(server));
  if (info.dead || info.drain)
    return base::fail(Code::conflict, server.name + " is marked " + (info.dead ? "dead" : "for draining"));
  if (route::unfit_for_placement(active->verdict))
    return base::fail(Code::conflict, server.name + " " + std::string(active->verdict.fault()) +
                                          " and cannot take a replica; see zkctl status, or choose another server");
  return base::ok();
}

base::Status check_moves(Cluster& cluster, const std::vector<Move>& moves) {
  for (const auto& m : moves) TRY(check_target(cluster, m.to));
  return base::ok();
}

base::Result<Driven> move_replicas(Cluster& cluster, const std::string& table, const model::PartitionId& partition,
                                   const std::vector<ServerId>& servers, const FollowFlags& flags) {
  Driven all{DriveEnd::done, "", 0};
  base::SystemRandom random;
  base::Duration limit{0};
  if (!flags.timeout.empty()) {
    TRY_ASSIGN(limit, daemon::parse_duration(flags.timeout));
  }
  const auto until = cluster.loop().refresh_now() + limit;
  for (;;) {
    TRY_ASSIGN(const auto map, cluster.map(table));
    const auto* p = map->find(partition);
    if (p == nullptr) return base::fail(Code::conflict, "the partition no longer exists");
    TRY_ASSIGN(const auto moves, ordered_moves(cluster, *p, servers));
    if (moves.empty()) return all;
    const bool late = !flags.timeout.empty() && cluster.loop().refresh_now() >= until;
    if (late || cluster.interrupted()) return Driven{late ? DriveEnd::timed_out : DriveEnd::detached, "", all.seconds};
    if (model::being_filled(*p)) {  // a child that a server has not proved yet
      cluster.loop().run_for(kLookAgain, [&] { return cluster.interrupted(); });
      continue;
    }
    const auto& move = moves.front();
    const auto replace = model::draw_replace(*p, *model::find_assignment(*p, move.from), move.to, false, random);
    const auto begun = commit(cluster, {table, {replace}}, kChangeTimeout);
    if (!begun)
      return base::fail(
          base::Error(begun.error()).wrap("moving a replica from " + move.from.name + " to " + move.to.name));
    std::fprintf(stderr, "moving the replica on %s to %s, attempt %s\n", move.from.name.c_str(), move.to.name.c_str(),
                 to_string(replace.attempt).c_str());
    const auto left = std::max<int64_t>(0, base::to_ms(until - cluster.loop().refresh_now()));
    const auto timeout = flags.timeout.empty() ? std::string() : std::to_string(left) + "ms";
    TRY_ASSIGN(auto driven,
               drive(cluster, table, proto::OpKind::replace, replace.attempt, {true, false, flags.progress, timeout}));
    all.seconds += driven.seconds;
    if (driven.end == DriveEnd::failed) {
      // The metadata servers may have finished the move before the driver first read the map.
      const auto now = cluster.map(table);
      const auto* to = now ? (*now)->partitions.by_assignment(replace.to.id) : nullptr;
      if (to != nullptr && to->moves.empty()) continue;
    }
    if (driven.end != DriveEnd::done) return Driven{driven.end, driven.reason, all.seconds};
  }
}

}  // namespace cantle::splitter
