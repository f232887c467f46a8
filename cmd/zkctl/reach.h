// Reach: what of a partition works now, and why not more. The rules are those that the servers act on themselves
// (lib/proto/push/push_plan.h), applied to who is registered and to what each says of itself.
//
//   const auto reach = reach_of(tool, *map, partition, nodes, ask_partds(tool, nodes, timeout));
//   story.say(in_words(reach));        // "Reads work at one and majority, writes at …: p3 is down."
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

using Nodes = std::map<model::ServerId, NodeEntry>;
using Partds = std::map<model::ServerId, base::Result<model::StatusReply>>;  // of those registered

inline bool is_partd(const NodeEntry& node) { return node.role() == coord::Role::partd; }
Partds ask_partds(Tool& tool, const Nodes& nodes, base::Duration timeout);
// Asks only the servers that answered in `earlier`.
Partds ask_again(Tool& tool, const Nodes& nodes, const Partds& earlier, const model::StatusRequest& request,
                 base::Duration timeout);
// What a server says of this tenure; null: it did not answer, or does not hold it.
const model::StatusPartition* copy_of(const Partds& partds, const model::Partition& p, const model::Assignment& a);
std::optional<uint64_t> status_count(const model::StatusReply& status, std::string_view name);
bool has_problem(const model::StatusReply& status, std::string_view kind);
// The only cause of `read_only` that also stops writes to quorum tables.
bool out_of_space(const model::StatusReply& status);

struct Reach {
  size_t slots = 0, live = 0;                 // replicas that there should be; those that can answer a read
  size_t missing = 0;   // replicas that are down, cut off or still bootstrapping, apart from planned new ones
  size_t unplaced = 0;  // of these, those that have no server
  std::optional<model::Level> reads, writes;  // the highest level that works; nothing: none does
  std::vector<std::string> why;               // what is missing for all: "p2 is down"
  // Of a quorum table: `all` is what a leader gives, `one` what any replica does.
  bool quorum = false;
  model::ServerId leader;  // who serves as one; empty: nobody
  size_t present = 0;      // replicas that could take part in an election

  bool lacks_only_leader() const { return quorum && leader.name.empty() && present >= model::majority(slots); }
  bool none() const { return !reads && !writes; }
  bool below_majority() const { return reads < model::Level::majority || writes < model::Level::majority; }
};
Reach reach_of(Tool& tool, const model::Metadata& map, const model::Partition& p, const Nodes& nodes,
               const Partds& partds);

std::string in_words(const Reach& reach);
// Empty, or that nobody pushes what this server has, and for how long.
std::string pusher_trouble(const model::StatusReply& status);

}  // namespace cantle::zkctl
