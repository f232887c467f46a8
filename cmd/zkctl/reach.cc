#include "cmd/zkctl/reach.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <set>

#include "cmd/zkctl/poll.h"
#include "lib/common/model/messages/methods.h"
#include "lib/control/proto/push/push_plan.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {

using model::Level;
using model::ServerId;

namespace {

// Why this replica cannot do all that it should; empty: it can.
std::string trouble(const model::Partition& p, const model::Assignment& a, const Nodes& nodes, const Partds& partds) {
  const auto node = nodes.find(a.server);
  if (node == nodes.end() || !node->second.live())
    return a.server.name + (node != nodes.end() && node->second.dead() ? " is marked dead" : " is down");
  const auto said = partds.find(a.server);
  if (said == partds.end()) return "";  // nobody asked
  if (!said->second) return a.server.name + " is not responding";
  if (has_problem(*said->second, "cut-off")) return a.server.name + " is cut off";
  const auto* copy = copy_of(partds, p, a);
  if (!copy) return a.server.name + " does not hold it yet";
  if (!model::answers_reads(a.state)) return a.server.name + " is being backfilled";
  if (copy->state != "serving")
    return a.server.name + " is " + (copy->state == "catching_up" ? "catching up" : copy->state);
  if (copy->quorum ? out_of_space(*said->second) : !said->second->read_only.empty())
    return a.server.name + " is read-only (" + said->second->read_only + ")";
  return "";
}

Level read_level(size_t able, size_t slots) {
  if (able == slots) return Level::all;
  return able >= proto::push::write_majority(slots) ? Level::majority : Level::one;
}

// Whoever takes the write, with confirmations of everybody who is there.
std::optional<Level> write_level(const model::Metadata& map, const model::Partition& p, const Partds& partds,
                                 const std::set<ServerId>& takers) {
  std::optional<Level> best;
  const auto side = p.split ? proto::push::Side::both : proto::push::Side::whole;
  for (const auto& server : takers) {
    const auto plan = proto::push::make_plan(map, server, {{&p, side}});
    if (!plan) continue;
    uint64_t confirmed = 0;
    const auto& unreachable = partds.at(server)->unreachable;
    for (size_t i = 0; i < plan->targets.size(); ++i) {
      const auto target = partds.find(plan->targets[i].server);
      if (target == partds.end() || !target->second || out_of_space(*target->second)) continue;
      if (std::count(unreachable.begin(), unreachable.end(), target->first) == 0) confirmed |= uint64_t{1} << i;
    }
    best = std::max(best, plan->reached(confirmed));
  }
  return best;
}

// Replicas that are being added, or that a recovery has left out, do not vote; the leader record lists those that do.
bool voters_joined(Tool& tool, const model::Metadata& map, const model::Partition& p, const ServerId& leader,
                   const model::StatusQuorum& status, size_t slots) {
  std::set<ServerId> joined{leader};
  for (const auto& other : status.replicas)
    if (other.state == "joined") joined.insert(other.server);
  if (joined.size() >= model::majority(slots)) return true;
  const auto node = tool.session().get(tool.at().government(coord::table_directory(map.name), p.region));
  if (!node) return false;
  const auto record = coord::parse_government(node->value);
  return record && model::majority_of(record->voters, [&](const auto& voter) { return joined.contains(voter.server); });
}

// Slots that have no usable replica. A slot that a change of the replica count adds or removes does not count.
size_t missing_replicas(const model::Partition& p, const Nodes& nodes, const Partds& partds) {
  std::set<uint32_t> missing;
  for (const auto& a : p.assignments) missing.insert(a.slot);
  for (const auto& a : p.assignments) {
    const auto resizes = [&](const model::Move& m) { return m.adds() ? m.to == a.id : m.removes() && m.from == a.id; };
    const auto node = nodes.find(a.server);
    const auto status = partds.find(a.server);
    const bool cut_off = status != partds.end() && status->second && has_problem(*status->second, "cut-off");
    const bool usable = node != nodes.end() && node->second.live() && !cut_off && model::answers_reads(a.state);
    if (usable || std::any_of(p.moves.begin(), p.moves.end(), resizes)) missing.erase(a.slot);
  }
  return missing.size();
}

// A recovery without spare servers removes the lost replicas, and the partition's goal keeps naming their servers.
size_t unplaced_replicas(const model::Metadata& map, const model::Partition& p, size_t slots, const Nodes& nodes) {
  const auto is_down = [&](const ServerId& id) { return !nodes.contains(id) || !nodes.at(id).live(); };
  return slots < map.replicas && std::any_of(p.goal.begin(), p.goal.end(), is_down) ? map.replicas - slots : 0;
}

// A leader under its lease gives everything; without one, what was committed can be read as of level any.
void look_for_leader(Tool& tool, Reach& reach, const model::Metadata& map, const model::Partition& p,
                     const Partds& partds) {
  reach.quorum = true;
  for (const auto& a : p.assignments) {
    const auto* copy = copy_of(partds, p, a);
    if (copy == nullptr || !copy->quorum || copy->role == "faulted") continue;
    reach.reads = std::max(reach.reads, std::optional(Level::one));
    reach.present += model::answers_reads(a.state) && !has_problem(*partds.at(a.server), "cut-off");
    if (copy->role != "leader" || copy->state != "serving" || copy->quorum->lease_ms == 0) continue;
    reach.leader = a.server;
    reach.reads = Level::all;
    if (model::writable(p.state) && !out_of_space(*partds.at(a.server)) &&
        voters_joined(tool, map, p, a.server, *copy->quorum, reach.slots))
      reach.writes = Level::all;
  }
  if (reach.leader.name.empty()) reach.why.insert(reach.why.begin(), "it has no leader");
}

}  // namespace

const model::StatusPartition* copy_of(const Partds& partds, const model::Partition& p, const model::Assignment& a) {
  const auto it = partds.find(a.server);
  if (it == partds.end() || !it->second) return nullptr;
  for (const auto& t : it->second->tables)
    for (const auto& held : t.partitions)
      if (held.id == p.id && held.assignment == a.id) return &held;
  return nullptr;
}

std::optional<uint64_t> status_count(const model::StatusReply& status, std::string_view name) {
  const auto it = std::ranges::find(status.counts, name, &model::StatusCount::name);
  return it == status.counts.end() ? std::nullopt : std::optional(it->value);
}

bool has_problem(const model::StatusReply& status, std::string_view kind) {
  return std::any_of(status.problems.begin(), status.problems.end(), [&](const auto& p) { return p.kind == kind; });
}

bool out_of_space(const model::StatusReply& status) {
  return status.verdict.disk_full || has_problem(status, "disk-full") || has_problem(status, "index-full");
}

Partds ask_partds(Tool& tool, const Nodes& nodes, base::Duration timeout) {
  Partds partds;
  Poll poll(tool, timeout);
  for (const auto& [id, n] : nodes)
    if (n.live_partd()) poll.ask(n, kRpc.status, wire::encode(model::StatusRequest{}), partds);
  poll.wait();
  return partds;
}

Partds ask_again(Tool& tool, const Nodes& nodes, const Partds& earlier, const model::StatusRequest& request,
                 base::Duration timeout) {
  Partds partds;
  Poll poll(tool, timeout);
  for (const auto& [id, status] : earlier)
    if (status) poll.ask(nodes.at(id), kRpc.status, wire::encode(request), partds);
  poll.wait();
  return partds;
}

Reach reach_of(Tool& tool, const model::Metadata& map, const model::Partition& p, const Nodes& nodes,
               const Partds& partds) {
  Reach reach;
  std::set<uint32_t> slots, able;
  std::set<ServerId> takers;
  bool readable_alone = false;
  for (const auto& a : p.assignments) {
    slots.insert(a.slot);
    if (auto why = trouble(p, a, nodes, partds); !why.empty()) reach.why.push_back(std::move(why));
    const auto* copy = copy_of(partds, p, a);
    if (!copy || !model::answers_reads(a.state)) continue;
    if (copy->state == "serving") {
      readable_alone = true;
      if (!has_problem(*partds.at(a.server), "cut-off")) able.insert(a.slot);
    }
    // One that catches up takes writes, too.
    if ((copy->state == "serving" || copy->state == "catching_up") && partds.at(a.server)->read_only.empty())
      takers.insert(a.server);
  }
  reach.slots = slots.size();
  reach.live = able.size();
  reach.unplaced = unplaced_replicas(map, p, slots.size(), nodes);
  reach.missing = missing_replicas(p, nodes, partds) + reach.unplaced;
  if (map.replication == model::Replication::quorum) {
    look_for_leader(tool, reach, map, p, partds);
    return reach;
  }
  if (model::readable(p.state) && readable_alone)
    reach.reads = read_level(std::max<size_t>(able.size(), 1), slots.size());
  if (model::writable(p.state)) reach.writes = write_level(map, p, partds, takers);
  return reach;
}

// "at no level", "at one", "at one and majority", "at every level".
static std::string level_words(const std::optional<Level>& highest) {
  if (!highest) return "at no level";
  return *highest == Level::all ? "at every level" : *highest == Level::majority ? "at one and majority" : "at one";
}

std::string in_words(const Reach& reach) {
  const auto why = absl::StrJoin(reach.why, ", ");
  std::string text;
  if (reach.quorum) {
    if (reach.none())
      text = "It is unavailable: neither reads nor writes work";
    else if (reach.leader.name.empty())
      text = "Writes fail, and reads work only at level any";
    else
      text = (reach.writes ? "Reads and writes work, " : "Reads work, writes do not: ") + reach.leader.name +
             " is the leader";
    return text + (why.empty() ? "" : "; ") + why + ".";
  }
  if (reach.none())
    text = "It is unavailable: neither reads nor writes work at any consistency level";
  else if (reach.reads == reach.writes)
    text = "Reads and writes work " + level_words(reach.reads);
  else
    text = "Reads work " + level_words(reach.reads) + ", writes " + level_words(reach.writes);
  if (!reach.none() && reach.below_majority()) text += ", not at majority, the default";
  return text + (why.empty() ? "" : ": ") + why + ".";
}

std::string pusher_trouble(const model::StatusReply& status) {
  if (status.pusher != "missing") return "";
  return "replpush has not been running on " + status.server.name + " for " + std::to_string(status.pusher_ms / 1000) +
         " s";
}

}  // namespace cantle::zkctl
