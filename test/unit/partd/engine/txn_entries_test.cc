// Locks and decisions in the store: they follow the visible LSN, and survive restarts, splits and snapshots.
#include "cmd/partd/engine/log/txn_entries.h"

#include <gtest/gtest.h>

#include <set>

#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/index/txn_rows.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/snapshot_installer.h"
#include "cmd/partd/engine/snapshots.h"
#include "cmd/partd/engine/tenures.h"
#include "test/support/encoding.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

using model::TxnEntryKind;
using HeldKeys = std::set<std::string>;

class TxnStore : public QuorumStore {
 public:
  TxnStore() {
    EXPECT_TRUE(open());
    EXPECT_TRUE(create_quorum(1, 1));
  }
  void lead() {
    ASSERT_TRUE(begin_epoch(1));
    run();
    ASSERT_TRUE(commit(1));
  }
  void add(const model::Record& record, bool committed = true) {
    std::string payload;
    wire::append_record(payload, wire::view_of(record));
    ASSERT_TRUE(wire::stamp_records(payload, {1}, log().end.lsn.next()));
    ASSERT_TRUE(
        engine->quorum_logs().build(partition(1), {model::BlockKind::data, {1}, log().commit}, payload, nullptr));
    run();
    if (committed) {
      ASSERT_TRUE(commit(log().end.lsn.value));
    }
  }
  void lock(const std::string& key, const std::string& value = "new", bool committed = true) {
    add(model::txn_put_record(key,
                              {TxnEntryKind::write_lock, attempt, {}, 5, {"t", {}, "home"}, model::Op::put, value}),
        committed);
  }
  void unlock(const std::string& key) { add(model::txn_del_record(key, TxnEntryKind::write_lock, attempt)); }
  void flush() {
    ASSERT_TRUE(wait([&](auto done) {
      engine->drain(done);
      return base::ok();
    }));
  }
  // At "m", into the partitions 2 and 3.
  void split() {
    ASSERT_TRUE(engine->quorum_logs().build(partition(1), {model::BlockKind::cut, {1}, log().commit},
                                            std::string(16, 'a'), nullptr));
    run();
    ASSERT_TRUE(engine->reshaper().divide_at(partition(1), log().end, attempt, "m", {partition(2), {2}, assignment(2)},
                                             {partition(3), {3}, assignment(3)}, nullptr));
    run();
  }
  HeldKeys locked(uint8_t p = 1) const {
    HeldKeys keys;
    engine->txn_entries().each_lock(partition(p), {},
                                    [&](const std::string& key, const model::TxnEntry&) { keys.insert(key); });
    return keys;
  }
  HeldKeys indexed() const {
    HeldKeys keys;
    const auto reader = engine->index().reader();
    EXPECT_TRUE(reader->renew());
    EXPECT_TRUE(each_txn_row(*reader, "", [&](std::string_view, model::ExtentId, const model::RecordView& record) {
      return keys.emplace(record.key).second;
    }));
    return keys;
  }

  const model::AttemptId attempt = id_of<model::AttemptId>(9);
};

TEST(TxnEntries, a_lock_is_shown_once_it_is_committed_and_is_no_record) {
  TxnStore s;
  s.lead();
  s.lock("a", "new", false);
  EXPECT_EQ(s.locked(), HeldKeys{});
  ASSERT_TRUE(s.commit(2));
  EXPECT_EQ(s.locked(), HeldKeys{"a"});
  EXPECT_EQ(s.all(1), Rows{});
}

TEST(TxnEntries, new_locks_start_a_flush_at_a_quarter_of_the_memtable) {
  TxnStore s;
  s.lead();
  const std::string value(s.config.overlay_bytes / 8, 'v');
  s.lock("a", value);
  s.unlock("a");
  s.lock("b", value);
  s.run();
  EXPECT_EQ(s.indexed(), HeldKeys{});
  s.lock("c", value);
  s.run();
  EXPECT_EQ(s.indexed(), (HeldKeys{"b", "c"}));
  EXPECT_EQ(s.engine->txn_entries().unindexed_lock_bytes(), 0U);
}

TEST(TxnEntries, large_locks_and_spans_survive_a_restart_and_have_their_own_budget) {
  TxnStore s;
  s.lead();
  const std::vector<model::TxnKey> spans{{"t", {}, "a", model::quorum_version({1}, {2}), "b"}};
  s.add(model::txn_put_record("a", {TxnEntryKind::write_lock,
                                    s.attempt,
                                    {},
                                    7,
                                    {"t", {}, "home"},
                                    model::Op::put,
                                    std::string(5000, 'v'),
                                    0,
                                    {},
                                    true}));
  s.add(model::txn_put_record("home", {.kind = TxnEntryKind::decision, .attempt = s.attempt, .locks = spans}));
  s.flush();
  s.lose_power();
  const auto& entries = s.engine->txn_entries();
  EXPECT_EQ(entries.decision(partition(1), "home", s.attempt)->locks, spans);
  EXPECT_FALSE(entries.live_bytes_exceed(4000, {}));
  EXPECT_TRUE(entries.live_large_bytes_exceed(4000, {}));
  EXPECT_EQ(entries.oldest_large_ms(), 7U);
}

TEST(TxnEntries, memory_and_index_agree_with_a_model_through_flushes_and_power_failures) {
  for (uint64_t seed = 1; seed <= 20; seed++) {
    base::SeededRandom random(seed);
    TxnStore s;
    s.lead();
    HeldKeys expected;
    for (int step = 0; step < 40; step++) {
      const std::string key(1, static_cast<char>('a' + random.below(4)));
      if (expected.erase(key) != 0) {
        s.unlock(key);
      } else {
        expected.insert(key);
        s.lock(key);
      }
      if (random.chance(0.2)) {
        s.flush();
        ASSERT_EQ(s.indexed(), expected) << "seed " << seed;
      } else if (random.chance(0.1)) {
        s.lose_power();
        ASSERT_TRUE(s.commit(s.log().end.lsn.value));
      }
      ASSERT_EQ(s.locked(), expected) << "seed " << seed;
    }
  }
}

TEST(TxnEntries, shared_locks_on_one_key_are_flushed_and_removed_separately) {
  TxnStore s;
  s.lead();
  base::SeededRandom random(1);
  std::set<model::AttemptId> expected;
  for (int step = 0; step < 100; step++) {
    const auto id = id_of<model::AttemptId>(static_cast<uint8_t>(1 + random.below(4)));
    if (expected.insert(id).second) {
      s.add(model::txn_put_record("k", {TxnEntryKind::shared_lock, id, {}, 5, {"t", {}, "home"}}));
    } else {
      expected.erase(id);
      s.add(model::txn_del_record("k", TxnEntryKind::shared_lock, id));
    }
    if (!random.chance(0.3)) continue;
    s.flush();
    if (random.chance(0.5)) s.lose_power();
    std::set<model::AttemptId> held;
    for (const auto& lock : s.engine->txn_entries().locks(partition(1), "k")) held.insert(lock.attempt);
    ASSERT_EQ(held, expected) << "step " << step;
  }
}

TEST(TxnEntries, a_dropped_replica_frees_them_with_its_records) {
  for (const bool restart : {false, true}) {
    TxnStore s;
    s.lead();
    s.lock("indexed");
    s.flush();
    s.lock("logged");
    s.add(model::txn_put_record("home", {TxnEntryKind::decision, s.attempt}));
    ASSERT_GT(s.engine->txn_entries().bytes(), 0U);
    ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));
    if (restart) s.lose_power();
    s.engine->reclaimer().purge_trash({}, [](const base::Status& purged) { EXPECT_TRUE(purged); });
    s.settle();
    EXPECT_TRUE(s.engine->txn_entries().empty());
    EXPECT_EQ(s.engine->txn_entries().bytes(), 0U);
    EXPECT_EQ(s.indexed(), HeldKeys{});
  }
}

TEST(TxnEntries, a_split_divides_them_by_key) {
  TxnStore s;
  s.lead();
  s.lock("a");
  s.flush();
  s.lock("z");
  model::TxnEntry decision{TxnEntryKind::decision, s.attempt};
  decision.locks = {{"u", {}, "k", {}}};
  s.add(model::txn_put_record("y", decision));
  s.split();
  for (int life = 0; life < 2; life++) {
    EXPECT_EQ(s.locked(2), HeldKeys{"a"});
    EXPECT_EQ(s.locked(3), HeldKeys{"z"});
    EXPECT_EQ(s.engine->txn_entries().decision(partition(2), "y", s.attempt), nullptr);
    const auto* kept = s.engine->txn_entries().decision(partition(3), "y", s.attempt);
    ASSERT_NE(kept, nullptr);
    EXPECT_EQ(kept->locks, decision.locks);
    s.flush();
    s.lose_power();
  }
}

TEST(TxnEntries, only_those_of_live_replicas_count_against_the_limit) {
  TxnStore s;
  s.lead();
  s.lock("a");
  const uint64_t small = s.engine->txn_entries().bytes();
  s.lock("z", std::string(300, 'v'));
  s.split();
  base::Instant now{std::chrono::seconds(1)};
  EXPECT_TRUE(s.engine->txn_entries().live_bytes_exceed(small, now));
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(3, 3), done); }));
  for (int life = 0; life < 2; life++) {
    now = now + std::chrono::seconds(1);
    ASSERT_GT(s.engine->txn_entries().bytes(), small);
    EXPECT_FALSE(s.engine->txn_entries().live_bytes_exceed(small, now));
    EXPECT_TRUE(s.engine->txn_entries().live_bytes_exceed(small - 1, now));
    s.lose_power();
  }
}

TEST(TxnEntries, a_snapshot_brings_them_in_parts_and_replaces_the_old_ones) {
  TxnStore from, to;
  to.lead();
  to.lock("old");
  from.lead();
  const HeldKeys keys{"a", "b", "c"};
  for (const auto& key : keys) from.lock(key, std::string(300, 'v'));
  from.flush();
  size_t parts = 0;
  for (model::SnapshotPlace place; !place.all; parts++) {
    base::Result<model::QuorumSnapshotPart> part = base::fail(base::Code::cancelled, "no answer");
    from.engine->snapshots().read_snapshot(partition(1), place, 200, [&](auto got) { part = std::move(got); });
    from.run();
    ASSERT_TRUE(part);
    ASSERT_TRUE(to.wait([&](auto done) { return to.engine->installer().refill(partition(1), *part, done); }));
    place = part->place;
  }
  EXPECT_GE(parts, keys.size());
  ASSERT_TRUE(to.wait([&](auto done) { return to.engine->installer().install(partition(1), done); }));
  EXPECT_EQ(to.locked(), keys);
  for (int i = 0; i < 5; i++) {
    to.engine->tick();
    to.run();
  }
  EXPECT_EQ(to.indexed(), keys);
  to.lose_power();
  EXPECT_EQ(to.locked(), keys);
  EXPECT_TRUE(std::ranges::equal(to.engine->txn_entries().locks(partition(1), "b"),
                                 from.engine->txn_entries().locks(partition(1), "b")));
}

}  // namespace
}  // namespace cantle::store
