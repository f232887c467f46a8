#include "cmd/partc/mirror/logic/plan.h"

#include <array>

#include "lib/base/printable.h"

namespace cantle::proto::mirror {

constexpr std::array<std::string_view, 5> kPhaseNames{"following", "switching", "opening", "promoting", "detached"};

std::string_view to_string(Phase phase) { return kPhaseNames[static_cast<size_t>(phase)]; }

base::Result<Phase> parse_phase(std::string_view name) {
  for (size_t i = 0; i < kPhaseNames.size(); i++)
    if (kPhaseNames[i] == name) return static_cast<Phase>(i);
  return base::fail(base::Code::invalid, "unknown phase " + base::excerpt(name) + "; use a newer partc");
}

base::Result<std::vector<Step>> plan(Command command, Phase phase) {
  using enum Step;
  const bool failed_over = phase == Phase::promoting || phase == Phase::detached;
  std::vector<Step> steps;
  // An interrupted switchover is undone before the roles change, and completed afterwards.
  if (phase != Phase::following && phase != Phase::detached) steps.push_back(open);
  const auto then = [&](std::initializer_list<Step> more) {
    steps.insert(steps.end(), more);
    return steps;
  };
  switch (command) {
    case Command::run: return then({failed_over ? wait : follow});
    case Command::failover: return failed_over ? then({isolate}) : std::vector{promote, open, isolate};
    case Command::switchover:
      if (failed_over)
        return base::fail(base::Code::conflict, "the standby is stale after a failover; use partc mirror failback");
      return phase == Phase::opening ? steps : then({catch_up, announce, hand_over, open});
    case Command::failback:
    case Command::rejoin: break;
  }
  if (!failed_over)
    return base::fail(base::Code::conflict, "there is no failover to undo; use partc mirror switchover");
  return command == Command::rejoin ? then({rejoin, catch_up}) : then({rejoin, catch_up, announce, hand_over, open});
}

Roles after(Roles roles, Step step) {
  switch (step) {
    case Step::announce: return {roles.generation, Phase::switching};
    case Step::hand_over: return {roles.generation + 1, Phase::opening};
    case Step::promote: return {roles.generation + 1, Phase::promoting};
    case Step::open: return {roles.generation, roles.phase == Phase::promoting ? Phase::detached : Phase::following};
    case Step::rejoin: return {roles.generation, Phase::following};
    default: return roles;
  }
}

}  // namespace cantle::proto::mirror
