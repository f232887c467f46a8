// SentinelView: the gateways as a Redis Sentinel would describe them, and the events between two such states.
#pragma once

#include <optional>

#include "cmd/respgate/shared/logic/roster.h"

namespace cantle::respgate {

struct SentinelView {
  struct Instance {
    std::string host;
    uint16_t port = 0;
    bool down = false;

    std::string id() const;  // 40 hexadecimal digits
    std::string address(char separator) const { return host + separator + std::to_string(port); }
    bool has_address_of(const Instance& other) const { return host == other.host && port == other.port; }
  };

  SentinelView(const Gateways& live, const Roster& roster, const Member& self);

  std::optional<Instance> primary;  // a data port
  std::vector<Instance> replicas;   // the replica ports of all other gateways
  std::vector<Instance> sentinels;  // the Sentinel ports, except that of `self`
};

struct SentinelEvent {
  std::string channel, payload;
};

// In the order of Redis. node-redis asks for the new primary only after +sdown and +odown.
std::vector<SentinelEvent> sentinel_events(const SentinelView& before, const SentinelView& after,
                                           const std::string& name);

}  // namespace cantle::respgate
