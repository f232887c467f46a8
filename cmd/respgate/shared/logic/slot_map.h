// SlotMap: the gateways as the nodes of a Redis Cluster, seen from one of them.
//
// Each gateway has a shard, whose primary is its cluster port. Its cluster replica port is a node of another gateway's
// shard, and is that shard's primary while the other gateway is down. A restart therefore moves no slot between shards,
// and an address keeps its shard. Clients rely on that when they send SCAN to the primaries of an old map.
//
// A shard without a live node has no slots, so a map from that time does not name it. Once the shard has returned, a
// client with such a partial map would scan only the other shards. may_have_partial_map() recognizes these clients.
#pragma once

#include "cmd/respgate/shared/logic/roster.h"
#include "lib/common/base/time.h"

namespace cantle::respgate {

class SlotMap {
 public:
  struct Node {
    std::string name{}, host{};  // the name is 40 hexadecimal digits
    uint16_t port = 0;
    uint16_t shard = 0;  // the index of the gateway's cluster port in nodes()
    bool live = false, self = false;
    base::Instant since{};        // when it became live, in the maps of this gateway
    bool in_partial_map = false;  // it is a replica port that was a primary when a shard returned
  };
  struct Run {
    uint16_t first = 0, last = 0;
    const Node* node = nullptr;
  };
  // What a connection has been told.
  struct Client {
    base::Instant knew_slots_at{}, redirected_at{};
    bool strict = false;  // redirect it even if the slot has not moved since knew_slots_at
  };

  // After a change, redirect() normally needs less than this to send every client to the new owner.
  static constexpr std::chrono::seconds kSettleTime{3};

  SlotMap() = default;
  // The roster lists the live gateways.
  SlotMap(const Gateways& live, const Roster& roster, const SlotMap& previous, base::Instant now);
  SlotMap seen_from(const std::string& node_name) const;

  bool empty() const { return shards_.empty(); }  // no node is live
  const std::vector<Node>& nodes() const { return nodes_; }
  const Node* self() const { return self_ < nodes_.size() ? &nodes_[self_] : nullptr; }
  // The shard's live primary, or else its gateway's cluster port.
  const Node& primary_of(const Node& node) const { return nodes_[primaries_[node.shard]]; }
  const Node& owner(uint16_t slot) const { return nodes_[primaries_[shards_[slot]]]; }  // not if empty()
  std::vector<Run> runs() const;

  // Whether it belongs to the shard of this node, which may be a replica.
  bool owns_slot(size_t slot) const { return empty() || (self() != nullptr && shards_[slot] == self()->shard); }
  bool owns(std::string_view key) const;
  bool owns_same_slots(const SlotMap& other) const;
  // Whether this node's subscribers to the slot belong on another node since `before`. A replica that stays in the
  // slot's shard keeps them.
  bool has_lost(uint16_t slot, const SlotMap& before) const;

  // The number of times that a shard has returned, in the maps of this gateway.
  uint64_t returns() const { return returns_; }
  // Whether a client that scans this node may not know all shards. `known_returns` is returns() as of the last time
  // that its connection was opened or given the slots. `chose_replica`: the client knows that this node may be a
  // replica.
  bool may_have_partial_map(uint64_t known_returns, bool chose_replica) const;

  // The node that MOVED should name; null to serve the command. The map was last read at `confirmed_at`.
  // Gateways learn of a change at different times, so they redirect only when no other can have the older map. The
  // exception is a node that has just arrived, which cannot send the client back.
  const Node* redirect(uint16_t slot, const Client& client, base::Instant confirmed_at, base::Instant now) const;

 private:
  void add_nodes(const Gateways& live, const std::vector<const Member*>& members);
  void note_returns(const SlotMap& previous);
  void note_changes(const SlotMap& previous, base::Instant now);

  std::vector<Node> nodes_;
  std::vector<uint16_t> primaries_;   // by shard
  std::vector<uint16_t> shards_;      // by slot
  std::vector<base::Instant> since_;  // by slot: when it got its owner
  size_t self_ = SIZE_MAX;
  uint64_t returns_ = 0;
};

}  // namespace cantle::respgate
