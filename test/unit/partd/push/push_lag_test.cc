#include <gtest/gtest.h>

#include "cmd/partd/push/logic/push_track.h"

namespace cantle::proto::push {
namespace {

class PushLag : public testing::Test {
 protected:
  using Kind = LogTrack::Entry::Kind;
  PushLag() {
    std::vector<Target> targets(2);
    targets[0].assignment = fast;
    targets[1].assignment = slow;
    track.set_targets(targets);
  }
  // Appends a block of ten records, which the fast target confirms.
  void append(Kind kind) {
    LogTrack::Entry entry;
    entry.kind = kind;
    entry.end.lsn = {track.last().value + 10};
    entry.acked.push_back(fast);
    track.add(entry);
  }

  const model::AssignmentId fast{{1}}, slow{{2}};
  LogTrack track;
};

TEST_F(PushLag, starts_at_the_first_own_block_that_a_target_lacks) {
  append(Kind::received);
  EXPECT_EQ(track.lag(), 0U);
  append(Kind::own);
  append(Kind::received);
  append(Kind::own);
  EXPECT_EQ(track.lag(), 30U);
  track.acked({40}, slow);
  EXPECT_EQ(track.lag(), 30U);
  track.acked({20}, slow);
  EXPECT_EQ(track.lag(), 0U);
  EXPECT_EQ(track.needed(), model::Lsn{1});
}

TEST_F(PushLag, counts_the_log_from_before_a_restart_until_replpush_confirms_it) {
  track.begin({100});
  append(Kind::own);
  track.pushed_to(fast, {100});
  track.pushed_to(slow, {60});
  EXPECT_EQ(track.lag(), 50U);
  track.pushed_to(slow, {110});
  EXPECT_EQ(track.lag(), 0U);
}

}  // namespace
}  // namespace cantle::proto::push
