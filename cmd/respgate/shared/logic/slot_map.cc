#include "cmd/respgate/shared/logic/slot_map.h"

#include <algorithm>
#include <map>
#include <span>
#include <tuple>

#include "cmd/respgate/shared/logic/slot_owners.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {

constexpr uint16_t kMapSlots = model::kHashSlots;
// A map older than this causes no redirection, and neither does a change that is younger.
constexpr std::chrono::milliseconds kMapAgeMax{1500};

// Each address once, and live gateways in place of others.
std::vector<const Member*> cluster_members(const Gateways& live, const Roster& roster) {
  std::vector<const Member*> members;
  for (const auto& member : roster.members) {
    if (member.cluster_port == 0) continue;
    const auto same = std::ranges::find_if(members, [&](const Member* other) {
      return other->host == member.host && other->cluster_port == member.cluster_port;
    });
    if (same == members.end())
      members.push_back(&member);
    else if (!(*same)->is_live(live))
      *same = &member;
  }
  return members;
}

// The indexes of the members with a replica port. Neighbours are on different hosts where possible.
std::vector<size_t> replica_ring(const std::vector<const Member*>& members) {
  std::map<std::tuple<size_t, std::string, uint16_t>, size_t> sorted;
  for (size_t i = 0; i < members.size(); ++i) {
    const auto& member = *members[i];
    if (member.cluster_replica_port == 0) continue;
    const auto on_host = std::ranges::count_if(members, [&](const Member* other) {
      return other->host == member.host && other->cluster_port < member.cluster_port;
    });
    sorted[{static_cast<size_t>(on_host), member.host, member.cluster_port}] = i;
  }
  std::vector<size_t> ring;
  ring.reserve(sorted.size());
  for (const auto& entry : sorted) ring.push_back(entry.second);
  return ring;
}

}  // namespace

SlotMap::SlotMap(const Gateways& live, const Roster& roster, const SlotMap& previous, base::Instant now) {
  const auto members = cluster_members(live, roster);
  add_nodes(live, members);
  std::vector<const Member*> served;
  std::vector<uint16_t> served_shards;
  for (size_t shard = 0; shard < members.size(); ++shard) {
    if (!nodes_[primaries_[shard]].live) continue;
    served.push_back(members[shard]);
    served_shards.push_back(static_cast<uint16_t>(shard));
  }
  if (!served.empty()) shards_ = slot_owners(served, roster.placement);
  for (auto& shard : shards_) shard = served_shards[shard];
  note_returns(previous);
  note_changes(previous, now);
}

void SlotMap::add_nodes(const Gateways& live, const std::vector<const Member*>& members) {
  const auto add = [&](const Member& member, uint16_t port, size_t shard) {
    nodes_.push_back(
        {node_name(member.host, port), member.host, port, static_cast<uint16_t>(shard), member.is_live(live)});
    return static_cast<uint16_t>(nodes_.size() - 1);
  };
  for (const auto* member : members) primaries_.push_back(add(*member, member->cluster_port, nodes_.size()));
  const auto ring = replica_ring(members);
  for (size_t i = 0; i < ring.size(); ++i) {
    const auto& member = *members[ring[i]];
    const size_t shard = ring[(i + ring.size() - 1) % ring.size()];
    const auto replica = add(member, member.cluster_replica_port, shard);
    if (nodes_[replica].live && !nodes_[shard].live) primaries_[shard] = replica;
  }
}

void SlotMap::note_returns(const SlotMap& previous) {
  const auto known = [&](const Node& node) {
    const auto found = std::ranges::find(previous.nodes_, node.name, &Node::name);
    return found != previous.nodes_.end() ? &*found : nullptr;
  };
  const bool returned = std::ranges::any_of(nodes_, [&](const Node& node) {
    const auto* before = known(node);
    return node.live && before != nullptr && !previous.primary_of(*before).live;
  });
  returns_ = previous.returns_ + (returned ? 1 : 0);
  for (auto& replica : std::span(nodes_).subspan(primaries_.size()))
    if (const auto* before = known(replica))
      replica.in_partial_map = before->in_partial_map || (returned && &previous.primary_of(*before) == before);
}

void SlotMap::note_changes(const SlotMap& previous, base::Instant now) {
  std::vector<const Node*> before;  // by node; null unless it was live
  for (auto& node : nodes_) {
    const auto known = std::ranges::find(previous.nodes_, node.name, &Node::name);
    before.push_back(known != previous.nodes_.end() && known->live ? &*known : nullptr);
    node.since = before.back() != nullptr ? known->since : now;
  }
  since_.assign(shards_.size(), now);
  for (uint16_t slot = 0; slot < kMapSlots && !empty() && !previous.empty(); ++slot)
    if (before[primaries_[shards_[slot]]] == &previous.owner(slot)) since_[slot] = previous.since_[slot];
}

SlotMap SlotMap::seen_from(const std::string& node_name) const {
  auto seen = *this;
  seen.self_ = static_cast<size_t>(std::ranges::find(nodes_, node_name, &Node::name) - nodes_.begin());
  for (auto& node : seen.nodes_) node.self = &node == seen.self();
  return seen;
}

std::vector<SlotMap::Run> SlotMap::runs() const {
  std::vector<Run> all;
  for (uint16_t slot = 0; slot < kMapSlots && !empty(); ++slot) {
    if (all.empty() || all.back().node != &owner(slot)) all.push_back({slot, slot, &owner(slot)});
    all.back().last = slot;
  }
  return all;
}

bool SlotMap::owns(std::string_view key) const { return owns_slot(model::hash_slot(key)); }

bool SlotMap::owns_same_slots(const SlotMap& other) const {
  for (size_t slot = 0; slot < model::kHashSlots; ++slot)
    if (owns_slot(slot) != other.owns_slot(slot)) return false;
  return true;
}

bool SlotMap::has_lost(uint16_t slot, const SlotMap& before) const {
  if (empty() || before.empty() || owner(slot).self) return false;
  return owns_slot(slot) ? before.owner(slot).self : before.owns_slot(slot);
}

// A client may connect long after it has read the slots. But in a partial map, some replica port is a primary, and a
// client with the current map has no reason to scan that port.
bool SlotMap::may_have_partial_map(uint64_t known_returns, bool chose_replica) const {
  if (known_returns != returns_) return true;
  const auto* node = self();
  return node != nullptr && node->in_partial_map && !chose_replica && &primary_of(*node) != node;
}

const SlotMap::Node* SlotMap::redirect(uint16_t slot, const Client& client, base::Instant confirmed_at,
                                       base::Instant now) const {
  if (empty() || owner(slot).self || (!client.strict && since_[slot] <= client.knew_slots_at)) return nullptr;
  const auto& node = owner(slot);
  if (!client.strict && since_[slot] == node.since) return &node;
  // Serving a command right after redirecting one would reorder a pipeline.
  const bool current = now - confirmed_at <= kMapAgeMax || client.redirected_at >= confirmed_at;
  return current && confirmed_at - since_[slot] >= kMapAgeMax ? &node : nullptr;
}

}  // namespace cantle::respgate
