#include "cmd/partd/txn/logic/status_pacer.h"

#include <gtest/gtest.h>

namespace cantle::partd::txn {
namespace {

constexpr std::chrono::milliseconds kPacerInterval{200}, kPacerTick{50};

// Tries 100 questions in each tick, and returns how many were allowed.
size_t questions_in(StatusPacer& pacer, base::Instant& now, int ticks, bool pending) {
  size_t asked = 0;
  for (int tick = 0; tick < ticks; tick++) {
    now = now + kPacerTick;
    const auto before = asked;
    for (int lock = 0; lock < 100; lock++) asked += pacer.may_ask({"p1"}, now);
    if (pending && asked != before) pacer.still_pending({"p1"}, now);
  }
  return asked;
}

TEST(StatusPacer, a_slow_server_gets_one_question_per_interval) {
  StatusPacer pacer(kPacerInterval);
  base::Instant now{};
  EXPECT_EQ(questions_in(pacer, now, 1, true), 100U);
  EXPECT_EQ(questions_in(pacer, now, 40, true), 10U);
  EXPECT_TRUE(pacer.may_ask({"p2"}, now));
}

TEST(StatusPacer, all_locks_are_checked_once_no_answer_is_pending) {
  StatusPacer pacer(kPacerInterval);
  base::Instant now{};
  questions_in(pacer, now, 41, true);
  EXPECT_EQ(questions_in(pacer, now, 7, false), 1U);
  EXPECT_EQ(questions_in(pacer, now, 1, false), 100U);
}

}  // namespace
}  // namespace cantle::partd::txn
