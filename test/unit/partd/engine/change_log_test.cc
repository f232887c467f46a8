// The history that watches read from a quorum replica that has left this server.
#include "cmd/partd/engine/log/change_log.h"

#include <gtest/gtest.h>

#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/tenures.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

// Fills journal segments with frames that no log needs.
void fill_segments(QuorumStore& s) {
  const auto promised = s.log(2).promised.value;
  for (uint64_t i = 1; i <= 1000; i++) {
    ASSERT_TRUE(s.seal(promised + i, 2));
    if (i % 20 == 0) s.pass(std::chrono::seconds(6));
  }
}

TEST(ChangeLog, a_dropped_quorum_replica_keeps_its_history_until_the_trash_is_purged) {
  QuorumStore s;
  s.config.segment_bytes = 16 << 10;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create_quorum(1, 1, {"", "m"}));
  ASSERT_TRUE(s.create_quorum(2, 2, {"m", ""}));
  ASSERT_TRUE(s.begin_epoch(1));
  ASSERT_TRUE(s.build(1, "k", "v"));
  s.run();
  ASSERT_TRUE(s.commit(2));
  s.settle();
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));
  fill_segments(s);

  const auto table = id_of<model::TableUuid>(7);
  const auto span = s.engine->changes().search(table, "k", {1}, {1});
  ASSERT_TRUE(span) << base::to_string(span.error());
  ChangeLog::Blocks blocks;
  s.engine->changes().read(*span, 4096, [&](ChangeLog::Blocks read) { blocks = std::move(read); });
  s.run();
  ASSERT_TRUE(blocks) << base::to_string(blocks.error());
  ASSERT_EQ(blocks->size(), 1U);
  EXPECT_EQ(blocks->front().payload, quorum_payload({1}, {2}, {{"k", "v"}}));

  s.engine->reclaimer().purge_trash(table, [](const base::Status& purged) { EXPECT_TRUE(purged); });
  s.settle();
  EXPECT_LT(s.engine->status().segments, 5U);
}

}  // namespace
}  // namespace cantle::store
