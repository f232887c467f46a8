// Unit: the work that produces one reply, which is one command or the commands of an EXEC.
#pragma once

#include <span>

#include "cmd/respgate/commands/command.h"
#include "lib/common/io/sender.h"

namespace cantle::respgate {

struct Step {
  const Command* command = nullptr;
  Args args{};
  std::optional<Reply> ready{};  // the reply of a command that needs no data
  uint8_t db = 0;
  ScriptRef script{};
};

struct Unit {
  std::string_view name = "other";  // for metrics
  bool resp3 = false;
  bool exec = false;
  std::vector<Step> steps{};
  Snapshot watched{};
  Reply reply{};
  bool finished = false;  // `reply` and the results below are final

  uint64_t client = 0;  // once a unit has a `wait`, its client's later units are left unfinished
  const Subscriptions* subscriptions = nullptr;
  io::Sender* sender = nullptr;  // null for the gateway's own work
  bool abandoned = false;        // may be set at any time: the unit has no effect unless its commit was already sent
  bool expects_large_reply = false;

  std::optional<Wait> wait{};  // only of a command outside MULTI and scripts
  Args undo{};                 // likewise
  bool aborted = false;        // it failed as a whole, was abandoned, or a watched key had changed
  bool wrote = false;          // its transaction wrote something
  uint32_t hits = 0, misses = 0;
  uint8_t timeouts = 0;       // of the groups that it was in
  bool left_garbage = false;  // its transaction may have left many pages to the sweeper
  bool drains = false;        // see DrainRule
  bool refused = false;       // by a limit, so it is likely to fail again

  WaitQueue::Turn turn{};
  bool had_turn = false;  // it has waited for its turn, and does not yield again

  std::string event_classes{};             // see enabled_event_classes()
  uint64_t gateway = 0;                    // see View
  std::shared_ptr<const SlotMap> slots{};  // likewise
  bool by_slot = false;  // it came through the cluster port, which orders a pipeline only within a slot

  // For Tracker.
  bool tracked = false;     // its client may cache what it reads
  bool lists_keys = false;  // run_unit() fills `accesses`
  bool plain = false;       // it ran as a plain request instead
  uint64_t read_at = 0;
  std::vector<KeyAccess> accesses{};

  std::optional<base::Error> error{};  // set by abort_unit()
  bool unshared = false;               // its commit must have no writes of other clients
};

bool may_write(const Unit& unit);
// Whether it is abandoned, or its sender is cancelled. It must then send no further write.
bool is_cancelled(const Unit* unit);
// Call it before retrying a request for these units. It asks the senders of those that may write, and returns the
// number of units whose senders are cancelled. Abandoned units are left out, because a pop must learn its outcome to be
// undone.
size_t refuse_retries(std::span<Unit* const> units, base::Duration elapsed);
// Whether it is a command such as SCAN outside MULTI, which shares no transaction.
bool runs_alone(const Unit& unit);
// The stored keys that it declares or watches.
std::vector<std::string> declared_keys(const Unit& unit);

// These throw RunStopped.
void prefetch_units(std::span<Unit* const> units, Workspace& workspace);
void run_unit(Unit& unit, Workspace& workspace);

// Fails the unit as a whole. The error's text is the reply.
void abort_unit(Unit& unit, base::Error error);
void fail_unit(Unit& unit, std::string error_reply);  // likewise, with the code `invalid`

}  // namespace cantle::respgate
