// Decides what `zkctl recover` does next for one partition. Pure.
//
// A partition that still has a majority only gets a new placement goal. One that has lost it is reduced to its
// surviving replicas in one transaction, which makes them the majority. The result is the state of a table whose
// replica count is being raised, so the metadata servers restore the count and no new format is needed.
//
// Invariants
//   * A step depends only on what is observed now, so an interrupted recovery can be repeated.
//   * Only replicas on lost servers, and unfinished copies, are given up.
//   * Nothing is given up while a replica's server is down but not lost, or does not answer.
//   * A lost server stays in the goal until a spare server replaces it.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cmd/zkctl/recover/logic/quorum_recovery.h"
#include "lib/common/model/map/operation.h"
#include "lib/control/route/place.h"

namespace cantle::recovery {

// The warning for a quorum partition that is forced or emptied.
constexpr const char* kPartialTransactions =
    "transactions that involve a forced or emptied partition may end up applied in part; see cantle-guide(7)";

struct Servers {
  std::set<model::ServerId> live;
  std::set<model::ServerId> expected;  // not lost even while they are down
  std::map<model::ServerId, std::string> racks = {};
  std::vector<route::Candidate> spares = {};  // can take a new replica
  std::map<model::ServerId, std::string> hosts = {};

  bool up(const model::ServerId& id) const { return live.contains(id); }
  bool lost(const model::ServerId& id) const { return !up(id) && !expected.contains(id); }
};

// What the live servers and the coordination service report about a partition.
struct Observed {
  std::set<model::AssignmentId> stored;           // replicas that exist on their servers
  std::set<model::AssignmentId> rebuilding = {};  // those among them that have lost data
  model::Government government = {};              // quorum tables
  std::optional<proto::RecoveryView> logs = {};   // quorum tables, if the partition may be unable to elect a leader
  std::vector<model::ServerId> group_goal = {};   // secondary tables: where the primary has these keys
};

enum class Action : uint8_t {
  none,
  wait,     // the servers are working on it
  blocked,  // it needs the operator
  copy,     // a majority survives: copy the lost replicas from it
  force,    // continue from the surviving minority
  empty,    // no replica survives: start again without records
};

enum class Loss : uint8_t {
  none,
  level_one,  // push writes that were acknowledged at level one
  possible,   // writes that only the lost servers have
  certain,    // writes that are known to be committed
  all,
};

struct Step {
  Action action = Action::none;
  std::string note = {};
  Loss loss = Loss::none;
  std::vector<model::Operation> operations = {};          // one transaction
  std::optional<model::RecoveryPlan> leader_record = {};  // to be written instead
  size_t missing = 0;                                     // replicas for which there is no spare server
  bool copying = false;                                   // it waits only for new replicas to be filled
};

// The lost servers that hold the partition, or are meant to.
std::vector<model::ServerId> lost_servers(const model::Partition& partition, const Servers& servers);
// Counts the spare servers that it chooses in `servers`, so that the next partition prefers others.
Step next_step(const model::Metadata& map, const model::Partition& partition, const Observed& observed,
               Servers& servers, base::Random& random);

}  // namespace cantle::recovery
