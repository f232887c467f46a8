// Peers: the other servers' incarnations, the sends in flight to each, and heartbeats.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "cmd/partd/push/logic/context.h"
#include "cmd/partd/push/logic/reachability.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::push {

constexpr uint32_t kSendsToOneMax = 1024;  // bounds the batches that an unresponsive server can pin (S26)

class Peers {
 public:
  Peers(const Context& ctx, const Reachability& reach) : ctx_(ctx), reach_(reach) {}

  // Returns true if the server has restarted. Messages from its older incarnations are then stale (S25, S34).
  bool observe(const ServerId& server, model::Incarnation incarnation) {
    auto& known = incarnations_[server];
    return incarnation > known && std::exchange(known, incarnation).value != 0;
  }
  model::Incarnation incarnation(const ServerId& server) const {
    const auto it = incarnations_.find(server);
    return it == incarnations_.end() ? model::Incarnation{} : it->second;
  }

  // Partners are the servers that share a partition with this one.
  void set_partners(std::set<ServerId> servers) {
    partners_ = std::move(servers);
    partners_.erase(ctx_.server());
  }
  const std::set<ServerId>& partners() const { return partners_; }
  bool any_partner_reachable() const {
    return std::ranges::any_of(partners_, [this](const auto& server) { return reach_.reachable(server); });
  }
  // The bits of the plan's local and reachable targets.
  uint64_t reachable_targets(const Plan& plan) const {
    uint64_t mask = plan.own;
    for (size_t i = 0; i < plan.targets.size(); i++)
      if (reach_.reachable(plan.targets[i].server)) mask |= uint64_t{1} << i;
    return mask;
  }

  // Returns false if the server is unreachable or has too many sends in flight.
  bool begin_send(const ServerId& server) {
    if (!reach_.reachable(server)) return false;
    Link& link = links_[server];
    if (link.in_flight >= kSendsToOneMax) return false;
    link.in_flight++;
    link.last_sent = ctx_.now().at;
    return true;
  }
  void cancel_send(const ServerId& server) { links_[server].in_flight--; }
  void send_answered(const ServerId& server) {
    if (Link& link = links_[server]; link.in_flight > 0) link.in_flight--;
  }

  void send_beacons() {
    for (const auto& server : partners_) {
      Link& link = links_[server];
      if (ctx_.now().at - link.last_sent < kBeaconEvery || !reach_.reachable(server)) continue;
      link.last_sent = ctx_.now().at;
      ctx_.emit(SendBeacon{server});
    }
  }

 private:
  struct Link {
    uint32_t in_flight = 0;
    base::Instant last_sent;
  };

  const Context& ctx_;
  const Reachability& reach_;
  std::set<ServerId> partners_;
  std::map<ServerId, Link> links_;
  std::map<ServerId, model::Incarnation> incarnations_;
};

}  // namespace cantle::proto::push
