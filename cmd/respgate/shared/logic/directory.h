// The list of a table's gateways, and the Sentinel primary that follows from it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/common/model/fields.h"

namespace cantle::respgate {

constexpr size_t kGatewaysMax = 256;
constexpr const char* kDirectoryRecord = "gateways";

struct Gateway {
  uint64_t id = 0;  // random for each process
  std::string host{};
  uint16_t port = 0, cluster_port = 0;  // 0: it has none
  bool sentinel = false;                // it may become the primary
  CANTLE_FIELDS(id, host, port, cluster_port, sentinel)
  friend bool operator==(const Gateway&, const Gateway&) = default;

  std::string lease_record() const { return "gateway:" + std::to_string(id); }
  // Client IDs are unique across gateways, and exact as doubles.
  uint64_t first_client_id() const { return (id >> 44) << 32; }
};
using Gateways = std::vector<Gateway>;

struct Directory {
  std::string site{};   // the cluster, table and timeline; a copy in any other table is ignored
  Gateways gateways{};  // oldest first
  CANTLE_FIELDS(site, gateways)

  bool has(uint64_t id) const;
  // A new or changed gateway goes last, so that it does not displace the primary. False: the list is full.
  bool add(const Gateway& gateway);
};

// The gateways that Sentinel clients are told about, each address once. The first is the primary.
Gateways sentinel_gateways(const Gateways& live);

// The ID of the Cluster node or Sentinel at this address: 40 hexadecimal digits.
std::string node_name(const std::string& host, uint16_t port);

}  // namespace cantle::respgate
