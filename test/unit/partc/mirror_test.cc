#include <gtest/gtest.h>

#include "cmd/partc-backup/mirror/coverage.h"
#include "cmd/partc-backup/mirror/logic/table_rule.h"
#include "lib/common/base/random.h"

namespace cantle::proto::mirror {
namespace {

TEST(MirrorTableRule, never_discards_a_copy_without_approval) {
  for (const auto source : {Source::unknown, Source::same, Source::diverged, Source::recreated, Source::dropped,
                            Source::vanished, Source::unselected})
    for (const auto copy : {Copy::none, Copy::partial, Copy::complete, Copy::opened, Copy::foreign})
      for (unsigned bits = 0; bits < 8; bits++) {
        const TableFacts facts{source, copy, (bits & 1) != 0, (bits & 2) != 0, (bits & 4) != 0};
        const auto decision = decide(facts);
        const bool writes = decision.action != Action::leave;
        const bool available = source <= Source::recreated && !facts.push && (!facts.fenced || source == Source::same);
        const bool harmless = copy == Copy::none || (source <= Source::same && copy <= Copy::complete);
        EXPECT_EQ(writes, available && (harmless || facts.approved));
        EXPECT_EQ(writes, decision.reason.empty());
        EXPECT_FALSE(copy == Copy::complete && decision.action == Action::copy);
      }
}

TEST(MirrorCoverage, a_stopped_table_is_promotable_and_dates_the_loss) {
  const auto coverage = cantle::mirror::coverage_of(
      {.time_ms = 900,
       .tables = {{.name = "current", .base_id = "1"},
                  {.name = "stopped", .base_id = "2", .stopped = "timeline", .stopped_ms = 500},
                  {.name = "dropped", .base_id = "3", .stopped = "dropped", .stopped_ms = 100},
                  {.name = "damaged"}},
       .omitted = {{"stopped", "timeline"}, {"events", "push"}}});
  EXPECT_EQ(coverage.promotable, (std::set<std::string>{"current", "stopped"}));
  EXPECT_EQ(coverage.oldest_ms, 500U);
  EXPECT_EQ(coverage.not_mirrored,
            (std::map<std::string, std::string>{{"damaged", "copying"}, {"dropped", "dropped"}, {"events", "push"}}));
}

// The running mirror may take a turn between the attempts.
TEST(MirrorPlan, a_command_that_is_killed_and_repeated_changes_the_roles_once) {
  base::SeededRandom random(41);
  Roles roles;
  const auto attempt = [&](Command command) {
    const auto steps = plan(command, roles).value();
    for (const auto step : steps) {
      if (random.chance(0.2)) return false;
      roles = after(roles, step);
    }
    if (random.chance(0.2)) return false;
    roles = after(roles, command);
    return true;
  };
  for (uint64_t generation = 1; generation <= 2000; generation++) {
    const auto command = failed_over(roles.phase) ? Command::failback
                         : random.chance(0.5)     ? Command::switchover
                                                  : Command::failover;
    while (!attempt(command))
      if (random.chance(0.5)) attempt(Command::run);
    ASSERT_EQ(roles.generation, generation);
    ASSERT_EQ(roles.phase, command == Command::failover ? Phase::detached : Phase::following);
  }
}

TEST(MirrorState, keeps_tls_files_and_the_progress_of_a_failback) {
  cantle::mirror::State state{.roles = {2, Phase::opening, 2, true}, .old_primary_fenced = true, .lost_records = 7};
  state.sites[0] = {.tls_ca = "/c a", .tls_cert = "/cert", .tls_key = "/key"};
  state.sites[0].uuid.bytes[0] = state.sites[1].uuid.bytes[1] = 1;
  EXPECT_EQ(cantle::mirror::parse_state(state_text(state)).value(), state);
}

TEST(MirrorPlan, an_interrupted_switchover_is_repeated_only_for_ten_minutes) {
  const auto roles = after(after(Roles{}, Step::hand_over), Step::open);
  const auto steps_at = [&](uint64_t now_ms) {
    return plan(Command::switchover, expire_repeat(roles, 1'000'000, now_ms)).value();
  };
  EXPECT_TRUE(steps_at(1'600'000).empty());
  EXPECT_FALSE(steps_at(1'600'001).empty());
  EXPECT_FALSE(steps_at(0).empty());
}

TEST(MirrorPlan, a_switchover_with_a_target_ends_there_from_any_phase) {
  for (const auto phase : {Phase::following, Phase::switching, Phase::opening})
    for (const bool to_primary : {false, true}) {
      Roles roles{0, phase};
      const auto steps = plan_switchover(phase, to_primary).value();
      for (const auto step : steps) roles = after(roles, step);
      EXPECT_EQ(roles.generation, to_primary ? 0U : 1U);
      EXPECT_EQ(roles.phase, Phase::following);
    }
}

}  // namespace
}  // namespace cantle::proto::mirror
