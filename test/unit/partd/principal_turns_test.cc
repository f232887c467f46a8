#include "cmd/partd/marks/logic/principal_turns.h"

#include <gtest/gtest.h>

#include "cmd/partd/marks/logic/hold.h"

namespace cantle::proto::marks {
namespace {

TEST(PrincipalTurns, an_overstated_wait_does_not_starve_another_principal) {
  using namespace std::chrono_literals;
  PauseBudget budget;
  PrincipalTurns turns;
  base::Instant now{}, served{}, retry{};
  const auto take = [&](const std::string& principal, base::Duration waited) {
    if (!budget.admit(now, turns.asked(principal, waited, now))) return false;
    budget.spend(now, now + 100ms);
    turns.taken(principal);
    return true;
  };
  for (; now.since_boot < 100s; now = now + 10ms) {
    take("greedy", 1h);
    if (now < retry) continue;
    retry = now + 300ms;
    if (take("modest", now - served)) served = now;
    ASSERT_LT(now - served, 5s);
  }
}

}  // namespace
}  // namespace cantle::proto::marks
