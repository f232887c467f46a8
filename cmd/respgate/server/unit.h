// Unit: the work that produces one reply, which is one command or the commands of an EXEC.
#pragma once

#include <span>

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

struct Step {
  const Command* command = nullptr;
  Args args{};
  std::optional<Reply> ready{};  // the reply of a command that needs no data
};

struct Unit {
  std::string_view name = "other";  // for metrics
  bool resp3 = false;
  bool exec = false;
  std::vector<Step> steps{};
  Snapshot watched{};
  Reply reply{};
  bool finished = false;  // `reply` is final
};

// Runs units in order on the view, sets their replies and returns how many ran. It stops after a unit that makes the
// view exceed a limit, or brings the replies to a few MiB.
size_t run_units(std::span<Unit* const> units, View& view);

}  // namespace cantle::respgate
