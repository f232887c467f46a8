#include "cmd/respgate/shared/logic/sentinel_view.h"

#include <algorithm>

namespace cantle::respgate {

std::string SentinelView::Instance::id() const { return node_name(host, port); }

SentinelView::SentinelView(const Gateways& live, const Roster& roster, const Member& self) {
  const auto candidates = sentinel_gateways(live);
  if (candidates.empty()) return;
  primary = {candidates[0].host, candidates[0].port};
  for (const auto& member : roster.members) {
    const bool down = !member.is_live(live);
    if (member.replica_port != 0 && !member.is(candidates[0]))
      replicas.push_back({member.host, member.replica_port, down});
    const bool is_self = member.host == self.host && member.sentinel_port == self.sentinel_port;
    if (member.sentinel_port != 0 && !is_self) sentinels.push_back({member.host, member.sentinel_port, down});
  }
}

std::vector<SentinelEvent> sentinel_events(const SentinelView& before, const SentinelView& after,
                                           const std::string& name) {
  using Instances = std::vector<SentinelView::Instance>;
  if (!before.primary || !after.primary) return {};
  const auto old_address = before.primary->address(' '), address = after.primary->address(' ');
  const bool switched = old_address != address;
  std::vector<SentinelEvent> events;
  if (switched)
    events = {{"+sdown", "master " + name + ' ' + old_address},
              {"+odown", "master " + name + ' ' + old_address},
              {"+switch-master", name + ' ' + old_address + ' ' + address}};
  const auto compare = [&](const std::string& type, const Instances& known, const Instances& current) {
    for (const auto& instance : current) {
      const auto was = std::ranges::find_if(known, [&](const auto& other) { return other.has_address_of(instance); });
      const auto text = type + ' ' + (type == "slave" ? instance.address(':') : instance.id()) + ' ' +
                        instance.address(' ') + " @ " + name + ' ' + address;
      if (was == known.end()) events.push_back({'+' + type, text});
      if (instance.down != (was != known.end() && was->down))
        events.push_back({instance.down ? "+sdown" : "-sdown", text});
    }
  };
  // After a failover, Sentinel announces all replicas again.
  compare("slave", switched ? Instances() : before.replicas, after.replicas);
  compare("sentinel", before.sentinels, after.sentinels);
  return events;
}

}  // namespace cantle::respgate
