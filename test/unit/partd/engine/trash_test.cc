// What a dropped quorum replica leaves in the trash.
#include <gtest/gtest.h>

#include "cmd/partd/engine/index/trash_reader.h"
#include "cmd/partd/engine/tenures.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

TEST(Trash, holds_a_record_that_was_committed_after_the_last_flush) {
  QuorumStore s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create_quorum(1, 1));
  ASSERT_TRUE(s.begin_epoch(1));
  ASSERT_TRUE(s.build(1, "a", "1"));
  ASSERT_TRUE(s.build(1, "b", "2"));
  s.run();
  ASSERT_TRUE(s.commit(2));
  s.engine->drain(nullptr);
  s.run();
  ASSERT_TRUE(s.commit(3));
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));

  const auto reader = s.engine->index().reader();
  ASSERT_TRUE(reader->renew());
  const auto trash = list_trash(*reader, {.table_uuid = id_of<model::TableUuid>(7)});
  ASSERT_TRUE(trash);
  ASSERT_EQ(trash->replicas.size(), 1U);
  EXPECT_TRUE(trash->replicas[0].intact);
  EXPECT_FALSE(trash->replicas[0].unapplied);
  EXPECT_EQ(trash->replicas[0].applied.lsn.value, 3U);
}

TEST(Trash, reports_an_uncommitted_block_that_arrived_after_the_last_flush) {
  QuorumStore s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create_quorum(1, 1));
  ASSERT_TRUE(s.begin_epoch(1));
  ASSERT_TRUE(s.build(1, "a", "1"));
  s.run();
  ASSERT_TRUE(s.commit(2));
  s.engine->drain(nullptr);
  s.run();
  ASSERT_TRUE(s.build(1, "b", "2"));
  s.run();
  s.lose_power();
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));

  const auto reader = s.engine->index().reader();
  ASSERT_TRUE(reader->renew());
  const auto trash = list_trash(*reader, {.table_uuid = id_of<model::TableUuid>(7)});
  ASSERT_TRUE(trash);
  ASSERT_EQ(trash->replicas.size(), 1U);
  EXPECT_EQ(trash->replicas[0].applied.lsn.value, 2U);
  EXPECT_TRUE(trash->replicas[0].unapplied);
}

}  // namespace
}  // namespace cantle::store
