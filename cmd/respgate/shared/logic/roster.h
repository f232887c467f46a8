// Roster: every gateway that clients have been told about, the service names that Sentinel clients have asked for, and
// the placement that the gateways' slots follow.
//
// Unlike the Directory, it keeps a gateway that is down, because clients expect a node to return under the same
// identity.
#pragma once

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
  CANTLE_FIELDS(host, port, cluster_port, sentinel_port, replica_port, cluster_replica_port, id, servers)
  friend bool operator==(const Member&, const Member&) = default;

  bool is(const Gateway& gateway) const;
  bool is_live(const Gateways& live) const;
  std::string node_name() const { return respgate::node_name(host, cluster_port); }
};

struct Roster {
  static constexpr size_t kNamesMax = 64, kNameBytesMax = 128;

  std::string site{};  // as in Directory
  std::vector<Member> members{};
  std::vector<std::string> names{};
  Placement placement{};
  CANTLE_FIELDS(site, members, names, placement)
  friend bool operator==(const Roster&, const Roster&) = default;

  // Lists the live gateways that take part in discovery, in place of members that had their addresses, and gives `self`
  // its other ports.
  // If the list is too long, the oldest members that are down are dropped.
  void update(const Member& self, const Gateways& live);
  // False: it is not a valid name, or there are too many.
  bool add_name(const std::string& name);
};

bool is_service_name(std::string_view name);  // one word of ASCII

}  // namespace cantle::respgate
