#include "cmd/partc/bulk/logic/dump_plan.h"

#include <gtest/gtest.h>

namespace cantle::partc {
namespace {

using base::Code;
using Step = DumpPlan::Step;

TEST(DumpPlan, resumes_as_long_as_it_gets_further) {
  DumpPlan plan;
  for (unsigned i = 0; i < 2 * kDumpSetbacksMax; i++)
    for (const auto code : {Code::snapshot_too_old, Code::unavailable})
      EXPECT_EQ(plan.read_failed(code, {.has_new_records = true, .can_resume = true}), Step::resume);
  EXPECT_EQ(plan.read_failed(Code::unavailable, {.has_new_records = false, .can_resume = true}), Step::fail);
  EXPECT_EQ(plan.read_failed(Code::denied, {.has_new_records = true, .can_resume = true}), Step::fail);
}

TEST(DumpPlan, limits_the_steps_that_make_no_progress) {
  DumpPlan plan;
  EXPECT_EQ(plan.changes_failed(), Step::start_over);
  EXPECT_EQ(plan.read_failed(Code::snapshot_too_old, {.has_new_records = false, .can_resume = true}), Step::resume);
  for (unsigned i = 2; i < kDumpSetbacksMax; i++)
    EXPECT_EQ(plan.read_failed(Code::snapshot_too_old, {.has_new_records = true, .can_resume = false}),
              Step::start_over);
  EXPECT_EQ(plan.changes_failed(), Step::fail);
}

}  // namespace
}  // namespace cantle::partc
