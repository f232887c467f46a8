#include "lib/common/base/retryable.h"

#include <gtest/gtest.h>

#include <string>

namespace cantle::base {
namespace {

TEST(Retryable, covers_exactly_the_temporary_errors) {
  std::string names;
  for (int i = 1; i <= static_cast<int>(Code::identity); i++)
    if (const auto code = static_cast<Code>(i); is_retryable(code)) names.append(code_name(code)).append(" ");
  EXPECT_EQ(names, "STALE_ROUTE NOT_LEADER UNAVAILABLE NO_QUORUM CATCHING_UP OVERLOADED OUTCOME_UNKNOWN ");
}

TEST(Retryable, exclusions_only_remove_codes) {
  EXPECT_TRUE(is_retryable_except(Code::unavailable, {Code::overloaded, Code::outcome_unknown}));
  EXPECT_FALSE(is_retryable_except(Code::outcome_unknown, {Code::overloaded, Code::outcome_unknown}));
  EXPECT_FALSE(is_retryable_except(Code::denied, {Code::overloaded}));
}

}  // namespace
}  // namespace cantle::base
