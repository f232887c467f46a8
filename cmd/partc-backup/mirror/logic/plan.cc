#include "cmd/partc-backup/mirror/logic/plan.h"

#include <algorithm>
#include <array>

#include "lib/common/base/printable.h"

namespace cantle::proto::mirror {

constexpr std::array<std::string_view, 5> kPhaseNames{"following", "switching", "opening", "promoting", "detached"};

std::string_view to_string(Phase phase) { return kPhaseNames[static_cast<size_t>(phase)]; }

base::Result<Phase> parse_phase(std::string_view name) {
  for (size_t i = 0; i < kPhaseNames.size(); i++)
    if (kPhaseNames[i] == name) return static_cast<Phase>(i);
  return base::fail(base::Code::identity, "unknown phase " + base::excerpt(name) + "; use a newer partc");
}

bool failed_over(Phase phase) { return phase == Phase::promoting || phase == Phase::detached; }

base::Result<std::vector<Step>> plan(Command command, Phase phase) {
  using enum Step;
  std::vector<Step> steps;
  // An interrupted switchover is undone before the roles change, and completed afterwards.
  if (phase != Phase::following && phase != Phase::detached) steps.push_back(open);
  const auto then = [&](std::initializer_list<Step> more) {
    steps.insert(steps.end(), more);
    return steps;
  };
  switch (command) {
    case Command::run: return then({failed_over(phase) ? wait : follow});
    case Command::failover: return failed_over(phase) ? then({isolate}) : std::vector{drain, promote, open, isolate};
    case Command::switchover:
    case Command::resync:
      if (failed_over(phase))
        return base::fail(base::Code::conflict, "the standby is stale after a failover; use partc mirror failback");
      if (command == Command::resync) return then({catch_up});
      if (phase == Phase::opening) return steps;
      return then({catch_up, announce, hand_over, open});
    case Command::failback:
    case Command::rejoin: break;
  }
  if (!failed_over(phase))
    return base::fail(base::Code::conflict, "there is no failover to undo; use partc mirror switchover");
  return command == Command::rejoin ? then({rejoin, catch_up}) : then({rejoin, catch_up, announce, hand_over, open});
}

base::Result<std::vector<Step>> plan(Command command, const Roles& roles) {
  if (failed_over(roles.phase)) return plan(command, roles.phase);
  const bool back = command == Command::failback;
  if ((back || command == Command::rejoin) && roles.failback_to > roles.generation)
    return plan(back ? Command::switchover : Command::resync, roles.phase);
  const bool changed = back ? roles.failback_to != 0 && roles.failback_to == roles.generation
                            : command == Command::switchover && roles.unreported;
  if (!changed) return plan(command, roles.phase);
  return roles.phase == Phase::following ? std::vector<Step>() : std::vector{Step::open};
}

base::Result<std::vector<Step>> plan_switchover(Phase phase, bool to_primary) {
  if (to_primary) return plan(Command::switchover, Roles{.phase = phase, .unreported = true});
  return plan(Command::switchover, phase == Phase::opening ? Phase::switching : phase);
}

Roles expire_repeat(Roles roles, uint64_t switched_ms, uint64_t now_ms) {
  constexpr uint64_t kRepeatWindowMs = 600'000;
  if (std::max(switched_ms, now_ms) - std::min(switched_ms, now_ms) > kRepeatWindowMs) roles.unreported = false;
  return roles;
}

Roles after(Roles roles, Step step) {
  switch (step) {
    case Step::announce: return {roles.generation, Phase::switching, roles.failback_to};
    case Step::hand_over: return {roles.generation + 1, Phase::opening, roles.failback_to, true};
    case Step::promote: return {roles.generation + 1, Phase::promoting};
    case Step::open: roles.phase = roles.phase == Phase::promoting ? Phase::detached : Phase::following; break;
    case Step::rejoin: return {roles.generation, Phase::following, roles.generation + 1};
    default: break;
  }
  return roles;
}

Roles after(Roles roles, Command command) {
  if (command == Command::switchover || command == Command::failback) roles.unreported = false;
  return roles;
}

}  // namespace cantle::proto::mirror
