// Admission and recovery on a disk that is nearly full.
#include <gtest/gtest.h>

#include <chrono>
#include <string>

#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/tenures.h"
#include "test/support/encoding.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

using base::Code;

void set_free(Store& s, uint64_t bytes) {
  s.disk.free_space.free = bytes;
  s.pass(std::chrono::seconds(2));
}

size_t segment_files(const Store& s) {
  size_t count = 0;
  for (const auto& [name, node] : s.disk.files) count += name.ends_with(".seg") ? 1 : 0;
  return count;
}

TEST(FullDisk, accepts_blocks_that_only_delete) {
  QuorumStore s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create_quorum(1, 1));
  ASSERT_TRUE(s.create(2, 2));
  ASSERT_TRUE(s.build(1, "a", "1"));
  ASSERT_TRUE(s.write(2, "a", "1"));
  set_free(s, 1000);

  EXPECT_EQ(s.append(2, {del("a", s.ms++), put("b", "2", s.ms++)}).error().code, Code::read_only);
  ASSERT_TRUE(s.append(2, {del("a", s.ms++)}));
  auto payload = payload_of({del("a", 1)});
  ASSERT_TRUE(wire::stamp_records(payload, {1}, {2}));
  ASSERT_TRUE(s.engine->quorum_logs().build(partition(1), {model::BlockKind::data, {1}, {}}, payload, nullptr));
  s.run();
  ASSERT_TRUE(s.commit(2));
  s.settle();
  EXPECT_EQ(s.get(1, "a"), "deleted");
  EXPECT_EQ(s.get(2, "a"), "deleted");
  EXPECT_TRUE(s.engine->status().read_only);
}

TEST(FullDisk, delays_writes_that_the_index_might_not_have_room_for) {
  Store s;
  s.config.overlay_bytes = 16 << 20;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  set_free(s, 2 << 20);
  s.gate.shut.insert(Lane::apply);
  base::Result<model::Lsn> written = model::Lsn{};
  for (int i = 0; i < 500 && written; i++) written = s.write(1, std::to_string(i), std::string(4000, 'x'));
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, Code::overloaded);
  EXPECT_LT(2 * s.engine->status().backlog_bytes, s.disk.free_space.free - s.config.reserve_bytes / 2);
  s.gate.open();
  s.settle();
  EXPECT_TRUE(s.write(1, "later", "1"));
}

TEST(FullDisk, a_follower_accepts_a_limited_amount_from_its_leader) {
  QuorumStore s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create_quorum(1, 1));
  s.config.reserve_bytes = 64 << 10;
  s.lose_power();
  set_free(s, 1000);
  const std::string value(1000, 'x');
  base::Result<model::LogPoint> taken = model::LogPoint{};
  for (int i = 0; i < 100 && taken; i++) {
    taken = s.take(block_after(s.log().end, 1, 1, 0, {{"k", value}}));
    s.run();
  }
  ASSERT_FALSE(taken);
  EXPECT_EQ(taken.error().code, Code::read_only);
  EXPECT_GT(s.log().end.lsn.value, 10U);
  EXPECT_LT(s.log().end.lsn.value * value.size(), s.config.reserve_bytes / 2);
}

TEST(FullDisk, the_index_gets_the_space_of_the_next_segment) {
  Store s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  ASSERT_TRUE(s.write(1, "a", "1"));
  ASSERT_EQ(segment_files(s), 2U);
  s.files.before_commit = [&] { return segment_files(s) < 2 ? base::ok() : base::fail(Code::no_space, "full"); };
  const auto space = s.disk.free_space;
  set_free(s, 0);
  s.settle();
  EXPECT_EQ(s.engine->replicas().applied(partition(1)).value().lsn.value, 1U);
  EXPECT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));

  s.files.before_commit = nullptr;
  set_free(s, space.free);
  s.settle();
  EXPECT_FALSE(s.engine->status().read_only);
  EXPECT_EQ(segment_files(s), 2U);
}

// Replica 1 has a record that the index has had no room for, and is dropped before the next attempt.
void drop_while_the_index_is_full(Store& s) {
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  ASSERT_TRUE(s.create(2, 2));
  ASSERT_TRUE(s.write(1, "old", "1"));
  ASSERT_TRUE(s.write(2, "other", "2"));
  s.files.before_commit = [] { return base::Status(base::fail(Code::no_space, "full")); };
  s.pass(std::chrono::seconds(2));
  ASSERT_TRUE(s.engine->status().read_only);
  s.files.before_commit = nullptr;
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));
  ASSERT_EQ(s.engine->replicas().applied(partition(2)).value().lsn.value, 0U);
}

TEST(FullDisk, a_drop_does_not_wait_for_records_that_the_index_has_no_room_for) {
  Store s;
  drop_while_the_index_is_full(s);
  s.engine->reclaimer().purge_trash({}, [](const base::Status&) {});
  s.settle();
  EXPECT_FALSE(s.engine->status().read_only);
  EXPECT_EQ(s.engine->status().trash_tenures, 0U);
  EXPECT_EQ(s.get(2, "other"), "2");
}

TEST(FullDisk, the_unapplied_blocks_of_a_dropped_replica_never_reach_its_successor) {
  Store s;
  drop_while_the_index_is_full(s);
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 3));
  ASSERT_TRUE(s.write(1, "new", "3"));
  ASSERT_TRUE(s.open());
  EXPECT_EQ(s.get(1, "old"), "none");
  EXPECT_EQ(s.get(1, "new"), "3");
  EXPECT_EQ(s.get(2, "other"), "2");
}

TEST(FullDisk, an_idle_store_reuses_a_segment_when_it_cannot_add_one) {
  Store s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  s.disk.on_write = [](std::string_view path) {
    return path == "journal/next.tmp" ? base::Status(base::fail(Code::no_space, "full")) : base::ok();
  };
  for (int i = 0; i < 100 && s.write(1, "k", std::string(4000, 'x'));) i++;
  ASSERT_TRUE(s.engine->status().read_only);
  s.settle();
  EXPECT_TRUE(s.write(1, "k", "v"));
}

TEST(Trash, does_not_expire_by_an_unconfirmed_clock) {
  Store s;
  ASSERT_TRUE(s.open());
  ASSERT_TRUE(s.create(1, 1));
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));
  s.engine->set_clock_confirmed(false);
  s.pass(std::chrono::hours(30));
  EXPECT_EQ(s.engine->status().trash_tenures, 1U);
  s.engine->set_clock_confirmed(true);
  s.settle();
  EXPECT_EQ(s.engine->status().trash_tenures, 0U);
}

}  // namespace
}  // namespace cantle::store
