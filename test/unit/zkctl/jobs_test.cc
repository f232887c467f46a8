#include "cmd/zkctl/jobs.h"

#include <gtest/gtest.h>

#include "lib/control/coord/job_node.h"

namespace cantle::zkctl {
namespace {

constexpr uint64_t kJobsNow = 1800000000000;

// The kinds of problems that status finds for a fenced table `t` and this job, after a trip through its znode.
std::string fence_findings(const model::Job& job) {
  Overview o;
  o.now = kJobsNow;
  o.jobs = {coord::parse_job(job.name, coord::job_text(job))};
  auto& table = o.tables.emplace_back();
  table.entry.name = "t";
  table.fenced = true;
  find_recovery_problems(o);
  std::string kinds;
  for (const auto& problem : o.problems) kinds += problem.kind + ";";
  return kinds;
}

TEST(Jobs, a_fence_is_a_problem_unless_a_mirror_lists_the_table) {
  model::Job job{"dr", "mirror", 60000, kJobsNow};
  auto& tables = job.standby_tables.emplace();
  EXPECT_EQ(fence_findings(job), "fenced;");
  tables.emplace_back("other");
  EXPECT_EQ(fence_findings(job), "fenced;");
  tables.emplace_back("t");
  EXPECT_EQ(fence_findings(job), "");
  job.problem = "stopped";
  EXPECT_EQ(fence_findings(job), "job-failing;");
}

TEST(Jobs, only_an_older_mirror_accounts_for_fences_without_a_list) {
  EXPECT_EQ(fence_findings({"dr", "mirror", 60000, kJobsNow}), "");
  EXPECT_EQ(fence_findings({"dr", "backup", 60000, kJobsNow}), "fenced;");
  EXPECT_EQ(fence_findings({"dr", "mirror"}), "job-overdue;fenced;");
}

TEST(Jobs, an_instant_far_in_the_future_is_not_ok) {
  EXPECT_EQ(fence_findings({"dr", "mirror", 60000, kJobsNow + 30000}), "");
  EXPECT_EQ(fence_findings({"dr", "mirror", 60000, kJobsNow + 3600000}), "job-overdue;");
}

}  // namespace
}  // namespace cantle::zkctl
