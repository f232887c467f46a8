// The steps by which the two clusters of a mirror change roles. The caller performs a step, stores after() durably and
// goes on. Every step can be repeated, so any command can follow a crash.
//
// Invariants
//   * Only the primary's tables are ever opened, and a switchover closes them before the roles change.
//   * A failover fences the primary and applies its last changes first, unless the operator accepts less.
//   * The old primary is overwritten after a failover only once `rejoin` has exported its unreplicated records.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::proto::mirror {

enum class Phase : uint8_t {
  following,
  switching,  // the primary may be fenced
  opening,    // a switchover has changed the roles, but the new primary may still be fenced
  promoting,  // the same for a failover
  detached,   // after a failover: the standby is stale, and may still accept writes
};
std::string_view to_string(Phase phase);
base::Result<Phase> parse_phase(std::string_view name);
bool failed_over(Phase phase);

struct Roles {
  uint64_t generation = 0;  // counts the changes of roles
  Phase phase = Phase::following;
  uint64_t failback_to = 0;  // the generation in which the last failback ends; 0: none has begun since the failover
  bool unreported = false;   // a switchover changed the roles, but its command did not finish
  friend bool operator==(const Roles&, const Roles&) = default;
};

enum class Command : uint8_t { run, switchover, failover, failback, rejoin, resync };
enum class Step : uint8_t {
  follow,     // until another command interrupts it
  wait,       // likewise
  catch_up,   // copy the missing tables and apply a recent instant
  announce,   // record which tables are about to be fenced
  hand_over,  // fence the primary and apply its last changes
  drain,      // catch_up, announce and fence for a failover, as far as the primary allows
  promote,    // finish applying the last stored instant
  open,       // let clients write to the primary
  isolate,    // fence the old primary if it is reachable
  rejoin,     // fence the old primary and export what the new one lacks
};

// conflict: the command does not apply in this phase.
base::Result<std::vector<Step>> plan(Command command, Phase phase);
// The same, except that a repeated switchover or failback only finishes the earlier one.
base::Result<std::vector<Step>> plan(Command command, const Roles& roles);
// A switchover to a named cluster, which may be the primary already.
base::Result<std::vector<Step>> plan_switchover(Phase phase, bool to_primary);
// Clears `unreported` once a switchover no longer counts as a repeat of the one at `switched_ms`.
Roles expire_repeat(Roles roles, uint64_t switched_ms, uint64_t now_ms);
Roles after(Roles roles, Step step);
// To be stored once all steps of the command have succeeded.
Roles after(Roles roles, Command command);

}  // namespace cantle::proto::mirror
