#include "cmd/partd/requests/index_problems.h"

#include <gtest/gtest.h>

namespace cantle::partd {
namespace {

TEST(IndexProblems, lagging_merges_are_reported_with_their_cause) {
  store::EngineStatus status;
  status.runs = 30;
  EXPECT_TRUE(index_problems({"p1"}, status, {}).empty());
  status.merges_behind = true;
  const auto problem = index_problems({"p1"}, status, {}).at(0);
  EXPECT_EQ(problem.kind, "merges-behind");
  EXPECT_TRUE(problem.text.starts_with("the index has 30 sorted runs (limit 48)"));
  EXPECT_TRUE(problem.fix.starts_with("reduce the write rate"));
  status.read_only = true;
  EXPECT_TRUE(index_problems({"p1"}, status, {}).at(0).fix.starts_with("make room"));
}

TEST(IndexProblems, missing_probes_matter_only_while_pages_come_from_disk) {
  store::IndexHealth health;
  health.faulting = true;
  EXPECT_TRUE(index_problems({"p1"}, {}, health).empty());
  health.probe_failure = store::ProbeFailure::page_size;
  EXPECT_EQ(index_problems({"p1"}, {}, health).at(0).kind, "blocking-reads");
  health.faulting = false;
  EXPECT_TRUE(index_problems({"p1"}, {}, health).empty());
}

}  // namespace
}  // namespace cantle::partd
