// The list of a table's gateways, and the primary and the hash slots that follow from it.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "lib/base/time.h"
#include "lib/model/fields.h"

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
  bool has_client(uint64_t client) const { return client >> 32 == id >> 44; }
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

// Assigns ranges of hash slots by rendezvous hashing on the gateways' addresses. A change moves only the slots of the
// gateways that came or left. A gateway redirects only to one that outranks it for the slot, so there are no cycles.
class SlotMap {
 public:
  static constexpr size_t kRanges = 256, kRangeSlots = 64;
  struct Node {
    std::string name, host;  // the name is 40 hexadecimal digits
    uint16_t port = 0;
    base::Instant since{};  // in the maps of this gateway
    bool self = false;
  };
  struct Run {
    uint16_t first = 0, last = 0;
    const Node* node = nullptr;
  };

  SlotMap() = default;
  SlotMap(const Gateways& live, const Gateway& self, const SlotMap& previous, base::Instant now);

  static std::string node_name(const Gateway& gateway);
  const std::vector<Node>& nodes() const { return nodes_; }
  const Node& owner(uint16_t slot) const { return nodes_[owners_[slot / kRangeSlots]]; }  // needs a node
  bool owns(std::string_view key) const;
  bool owns_same_slots(const SlotMap& other) const;
  std::vector<Run> runs() const;

 private:
  bool owns_range(size_t range) const { return nodes_.empty() || nodes_[owners_[range]].self; }

  std::vector<Node> nodes_;
  std::array<uint16_t, kRanges> owners_{};
};

}  // namespace cantle::respgate
