// Roster: every gateway that clients have been told about, the service names that Sentinel clients have asked for, and
// the placement that the gateways' slots follow.
//
// Unlike the Directory, it keeps a gateway that is down, because clients expect a node to return under the same
// identity. age() eventually forgets such gateways, and unused names.
#pragma once

#include <chrono>
#include <map>

#include "cmd/respgate/shared/logic/directory.h"
#include "cmd/respgate/shared/logic/placement.h"

namespace cantle::respgate {

constexpr const char* kRosterRecord = "gateway:roster";  // the prefix makes it a presence record

// The addresses of one gateway. A port is 0 if it has none.
struct Member {
  std::string host{};
  uint16_t port = 0, cluster_port = 0, sentinel_port = 0, replica_port = 0, cluster_replica_port = 0;
  uint64_t id = 0;                     // of the process that last wrote this entry
  std::vector<std::string> servers{};  // its local partition servers
  uint64_t down_s = 0;                 // how long it has been down
  CANTLE_FIELDS(host, port, cluster_port, sentinel_port, replica_port, cluster_replica_port, id, servers, down_s)
  friend bool operator==(const Member&, const Member&) = default;

  bool is(const Gateway& gateway) const;
  bool is_live(const Gateways& live) const;
  std::string node_name() const { return respgate::node_name(host, cluster_port); }
};

struct Roster {
  static constexpr size_t kNamesMax = 64;

  std::string site{};  // as in Directory
  std::vector<Member> members{};
  std::vector<std::string> names{};
  Placement placement{};
  std::map<std::string, uint64_t> unused_s{};  // by name: how long no client has used it; absent if 0
  uint64_t steps = 0;                          // the number of times that age() has changed anything
  CANTLE_FIELDS(site, members, names, placement, unused_s, steps)
  friend bool operator==(const Roster&, const Roster&) = default;

  // Lists the live gateways that take part in discovery, in place of members that had their addresses, and gives `self`
  // its other ports.
  // If the list is too long, the oldest members that are down are dropped.
  void update(const Member& self, const Gateways& live);
  // In a full list, it replaces the name that has been unused longest. Of equal ones it replaces the newest, so that a
  // flood of names does not displace those in use.
  void add_name(const std::string& name);
  void use_name(const std::string& name) { unused_s.erase(name); }
  // Adds aging_step() to the age of the names and of the members that are down, and removes those older than `limit`.
  // Call it when `steps` has not changed for that long. All gateways then share one count, which survives their
  // restarts and depends on no wall clock.
  void age(const Gateways& live, std::chrono::seconds limit);
};

std::chrono::seconds aging_step(std::chrono::seconds limit);

bool is_service_name(std::string_view name);  // one word of up to 128 ASCII characters

}  // namespace cantle::respgate
