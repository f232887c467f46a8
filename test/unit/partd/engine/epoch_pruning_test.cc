// The bound on a quorum log's list of epochs.
#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

#include "cmd/partd/engine/log/change_log.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/state/log_history.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

class EpochPruning : public testing::Test {
 protected:
  void SetUp() override {
    s.config.epochs_kept = 2;
    ASSERT_TRUE(s.open());
    ASSERT_TRUE(s.create_quorum(1, 1));
  }
  // Epoch n has the LSNs 2n - 1 and 2n.
  void add_epochs(int count, bool commit = true) {
    for (int i = 0; i < count; i++) {
      const uint64_t epoch = s.log().end.epoch.value + 1;
      ASSERT_TRUE(s.begin_epoch(epoch));
      ASSERT_TRUE(s.build(epoch, "k", "v"));
      s.run();
      ASSERT_TRUE(s.commit(commit ? 2 * epoch : 0));
      s.settle();
    }
  }
  QuorumStore s;
};

TEST_F(EpochPruning, keeps_the_newest_epochs_across_a_power_loss) {
  add_epochs(10);
  const auto epochs = s.log().epochs;
  EXPECT_EQ(epochs.size(), 3U);
  s.lose_power();
  EXPECT_EQ(s.log().epochs, epochs);
}

TEST_F(EpochPruning, keeps_the_epochs_that_a_truncation_exposes) {
  add_epochs(5);
  add_epochs(1, false);
  const auto committed = s.log().end;
  add_epochs(5, false);
  ASSERT_TRUE(s.commit(committed.lsn.value));  // causes a flush, which prunes
  s.settle();
  ASSERT_TRUE(s.truncate(committed));
  EXPECT_EQ(s.log().epochs, (std::vector<model::EpochStart>{{{4}, {7}}, {{5}, {9}}, {{6}, {11}}}));
}

TEST_F(EpochPruning, followers_and_watches_cannot_read_pruned_epochs) {
  add_epochs(10);
  ASSERT_EQ(s.engine->replicas().oldest_epoch_start(partition(1)).value, 15U);
  EXPECT_TRUE(s.read_log(15));
  const auto blocks = s.read_log(14);
  ASSERT_FALSE(blocks);
  EXPECT_EQ(blocks.error().code, base::Code::not_found);

  EXPECT_TRUE(s.engine->changes().locate(partition(1), "k", {15}, {8}));
  for (const uint64_t after : {0, 14}) {
    const auto span = s.engine->changes().locate(partition(1), "k", {after}, {after / 2});
    ASSERT_FALSE(span);
    EXPECT_EQ(span.error().code, base::Code::feed_lost);
  }
}

TEST_F(EpochPruning, keeps_the_epoch_of_a_split_marker_until_its_abort_is_applied) {
  const model::CutMark split{{{2}, {25}, 0}, {}, true}, aborted{{{4}, {45}, 0}, {}, false};
  LogHistory history({{{1}, {1}}, {{2}, {20}}, {{3}, {26}}, {{4}, {27}}}, {split, aborted});
  history.prune({44}, 1);
  EXPECT_EQ(history.epochs().oldest().value, 20U);
  history.prune({45}, 1);
  EXPECT_EQ(history.epochs().oldest().value, 27U);
}

}  // namespace
}  // namespace cantle::store
