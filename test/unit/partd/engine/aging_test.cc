// Costs that must not grow with a server's history.
#include <gtest/gtest.h>

#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/log/block_index.h"
#include "cmd/partd/engine/log/change_log.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/tenures.h"
#include "cmd/replpush/journal_reader.h"
#include "lib/store/index/rows.h"
#include "test/support/copied_log.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

class AgedStore : public QuorumStore {
 public:
  // Partitions 1 to `logs`.
  AgedStore(LogMode mode, uint8_t logs, const std::function<void(EngineConfig&)>& configure = nullptr) : logs_(logs) {
    config.block_index_bytes = 4096;
    if (configure) configure(config);
    EXPECT_TRUE(open());
    for (uint8_t p = 1; p <= logs; p++) EXPECT_TRUE(mode == LogMode::push ? create(p, p) : create_quorum(p, p));
  }
  void add(uint8_t p, const std::string& value = "v", uint64_t epoch = 1) {
    if (!engine->quorum_logs().state(partition(p))) {
      ASSERT_TRUE(write(p, "k", value));
      return;
    }
    ASSERT_TRUE(build(epoch, "k", value, nullptr, p));
    run();
    ASSERT_TRUE(commit(log(p).end.lsn.value, p));
  }
  // Adds `rounds` blocks to each log in turn. Returns the bytes that a reader of them all may read.
  uint64_t interleave(int rounds) {
    const auto first = engine->status().head.segment;
    for (int i = 0; i < rounds; i++) {
      for (uint8_t p = 1; p <= logs_; p++) add(p, std::string(100, 'v'));
      pass(std::chrono::seconds(2));
    }
    settle();
    return (3 * (engine->status().head.segment - first) + 3) * config.segment_bytes;
  }
  void fill(uint8_t p, int segments) {
    for (int i = 0; i < 4 * segments; i++) {
      add(p, std::string(config.segment_bytes / 4, 'x'));
      pass(std::chrono::seconds(6));
    }
  }
  ChangeLog::Blocks read(const base::Result<ChangeLog::Span>& span, size_t bytes = 4096) {
    if (!span) return base::fail(span.error());
    ChangeLog::Blocks blocks = base::fail(base::Code::cancelled, "no answer");
    engine->changes().read(*span, bytes, [&](ChangeLog::Blocks got) { blocks = std::move(got); });
    run();
    return blocks;
  }
  ChangeLog::Blocks changes(uint8_t p, uint64_t after) {
    return read(engine->changes().locate(partition(p), "k", {after}, {}));
  }
  // One log after the other, which is the worst order for a cache.
  void watch_all(uint64_t after, uint64_t end) {
    for (uint8_t p = 1; p <= logs_; p++)
      for (uint64_t at = after; at < end;) {
        const auto blocks = changes(p, at);
        ASSERT_TRUE(blocks && !blocks->empty()) << int{p} << " " << at;
        for (const auto& block : *blocks) ASSERT_EQ(block.header.first.value, ++at);
      }
  }
  // Splits a push partition and merges the halves into partition p + 3.
  void split_and_merge(uint8_t p) {
    const auto child = [p](int n) {
      const auto id = static_cast<uint8_t>(p + n);
      return ChildSpec{partition(id), {id}, assignment(id)};
    };
    const auto attempt = id_of<model::AttemptId>(p);
    ASSERT_TRUE(engine->reshaper().divide(partition(p), attempt, "m", child(1), child(2), nullptr));
    run();
    ASSERT_TRUE(engine->reshaper().merge_ends(child(1).partition, child(2).partition, attempt, child(3), nullptr));
    run();
  }
  size_t stored_rows() {
    const auto reader = engine->index().reader();
    EXPECT_TRUE(reader->renew());
    return read_tenures(*reader).value().size();
  }
  void outlive_retention() {
    settle();
    pass(config.retention_time);
    settle();
  }
  static void keep_no_journal(EngineConfig& c) { c.retention_bytes = 1; }

 private:
  uint8_t logs_;
};

TEST(Resume, a_watch_reads_only_the_journal_since_its_position) {
  for (const auto mode : {LogMode::quorum, LogMode::push})
    for (const int behind : {1, 40}) {
      AgedStore s(mode, 64);
      s.interleave(40);
      const auto allowed = s.interleave(behind);
      if (mode == LogMode::quorum) s.lose_power();
      s.disk.read_bytes = 0;
      s.watch_all(40, 40 + behind);
      EXPECT_LE(s.disk.read_bytes, allowed) << behind;
    }
}

TEST(Resume, a_follower_reads_only_the_journal_since_its_position) {
  AgedStore s(LogMode::quorum, 64);
  s.interleave(1);
  ASSERT_TRUE(s.create_quorum(99, 99));
  s.fill(99, 60);
  const auto allowed = s.interleave(30);
  s.lose_power();
  s.disk.read_bytes = 0;
  for (uint8_t p = 1; p <= 64; p++) {
    if (!s.engine->log_reader().point_at(partition(p), {1})) s.run();
    EXPECT_TRUE(s.engine->log_reader().point_at(partition(p), {1}));
    uint64_t at = 1;
    s.engine->log_reader().stream_log(
        partition(p), {2}, 1 << 20, [&](const auto& h, std::string_view) { EXPECT_EQ(h.first.value, ++at); }, nullptr,
        [](const base::Status& status) { EXPECT_TRUE(status); });
    s.run();
    EXPECT_EQ(at, 31U);
  }
  EXPECT_LE(s.disk.read_bytes, allowed);
}

TEST(Resume, push_replication_reads_only_the_journal_since_its_position) {
  AgedStore s(LogMode::push, 16);
  s.interleave(300);
  const auto position = s.engine->replicas().durable(partition(1)).value();
  ASSERT_TRUE(s.create(99, 99));
  s.fill(99, 2);
  const auto allowed = s.interleave(50);
  auto reader = JournalReader::open(s.disk).value();
  ASSERT_TRUE(reader->advance(s.engine->status().head));
  const auto start = reader->release_below(reader->first_needed({{partition(1), {301}}})).value();
  EXPECT_EQ(reader->oldest(partition(1)), model::Lsn{301});
  EXPECT_EQ(reader->contains(partition(1), position).value(), Contains::yes);

  s.disk.read_bytes = 0;
  reader = JournalReader::open(s.disk).value();
  ASSERT_TRUE(reader->release_below(start));
  ASSERT_TRUE(reader->advance(s.engine->status().head));
  for (uint8_t p = 1; p <= 16; p++)
    EXPECT_EQ(store::copy_log(*reader, partition(p), {301}, 1 << 20).value().blocks.size(), 50U);
  EXPECT_LE(s.disk.read_bytes, allowed);
}

TEST(Resume, push_replication_keeps_the_blocks_that_the_index_lacks) {
  AgedStore s(LogMode::push, 1);
  s.settle();
  s.gate.shut = {Lane::apply};
  for (int i = 0; i < 5; i++) s.add(1, std::string(20000, 'x'));
  const auto reader = JournalReader::open(s.disk).value();
  ASSERT_TRUE(reader->release_below(s.engine->status().head.segment));
  ASSERT_TRUE(reader->advance(s.engine->status().head));
  EXPECT_EQ(reader->oldest(partition(1)), model::Lsn{1});
}

TEST(Resume, works_if_temporary_files_cannot_be_written) {
  AgedStore s(LogMode::quorum, 8);
  s.interleave(100);
  int refused = 0;
  s.disk.on_write = [&](std::string_view) -> base::Status {
    refused++;
    return base::fail(base::Code::no_space, "full");
  };
  s.watch_all(0, 100);
  EXPECT_GT(refused, 0);
}

TEST(Resume, a_large_block_is_read_once_for_all_its_pages) {
  AgedStore s(LogMode::push, 1);
  ASSERT_TRUE(s.append(1, std::vector(100, put("k", std::string(300, 'v'), 1))));
  s.run();
  ASSERT_TRUE(s.changes(1, 0));
  EXPECT_TRUE(s.engine->changes().is_cached(id_of<model::TableUuid>(7), "k", {10}));
  s.disk.read_bytes = 0;
  EXPECT_EQ(s.changes(1, 10).value().at(0).header.records, 100U);
  EXPECT_EQ(s.disk.read_bytes, 0U);
}

TEST(Resume, a_slow_scan_returns_no_blocks_instead_of_an_error) {
  AgedStore s(LogMode::quorum, 1);
  s.fill(1, 5);
  s.lose_power();
  ChangeLog::Blocks blocks = base::fail(base::Code::cancelled, "no answer");
  auto& changes = s.engine->changes();
  changes.read(changes.locate(partition(1), "k", {}, {}).value(), 1, [&](auto got) { blocks = std::move(got); });
  s.pass(std::chrono::seconds(1));
  ASSERT_TRUE(blocks);
  EXPECT_TRUE(blocks->empty());
  EXPECT_EQ(s.changes(1, 0).value().size(), 1U);
}

TEST(Resume, a_truncation_in_a_later_segment_hides_its_blocks) {
  AgedStore s(LogMode::quorum, 2);
  s.add(1);
  const auto keep = s.log().end;
  ASSERT_TRUE(s.build(1, "k", "discarded"));
  s.fill(2, 2);
  ASSERT_TRUE(s.truncate(keep));
  s.add(1, "kept");
  s.fill(2, 2);
  s.lose_power();
  EXPECT_EQ(s.read_log(1).value().at(1).payload, quorum_payload({1}, {2}, {{"k", "kept"}}));
}

TEST(Resume, a_later_replica_does_not_hide_the_history_of_a_dropped_one) {
  AgedStore s(LogMode::quorum, 2);
  s.interleave(5);
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(1, 1), done); }));
  s.fill(2, 2);
  ASSERT_TRUE(s.create_quorum(1, 7));
  s.add(1);
  s.settle();
  s.lose_power();
  const std::vector<model::EpochStart> epochs{{{1}, {1}}};
  const auto blocks = s.read(ChangeLog::Span{tenure(1, 1), {}, {3}, {5}, false, &epochs});
  ASSERT_TRUE(blocks);
  EXPECT_EQ(blocks->size(), 2U);
}

TEST(Resume, uncommitted_blocks_are_found_without_a_scan) {
  AgedStore s(LogMode::quorum, 2, [](EngineConfig& c) { c.block_index_bytes = 0; });
  ASSERT_TRUE(s.build(1, "k", "v"));
  s.fill(2, 5);
  EXPECT_TRUE(s.engine->log_reader().read_log(partition(1), {1}, 1));
}

TEST(BlockIndex, stays_within_its_budget) {
  AgedStore s(LogMode::quorum, 4, [](EngineConfig& c) { c.block_index_bytes = 16 << 10; });
  s.interleave(800);
  const Environment env{{s.disk, s.factory, s.gate, s.clock}, s.config, s.identity, {1}};
  BlockIndex index(env, [](const BlockMap&) {});
  Frame frame{s.engine->status().head, 0, block_after({}, 9, 1, 0, {}).header};
  index.continue_at(frame.at);
  const BlockIndex::Query first{partition(1), 0, {1}};
  index.extend(first, nullptr);
  s.run();
  EXPECT_TRUE(index.find(first));
  EXPECT_LE(index.bytes(), s.config.block_index_bytes);

  s.pass(std::chrono::minutes(2));
  for (int i = 0; i < 1000; i++, frame.at = {frame.at.segment + 1, 0, frame.at.sequence + 1}) index.add(frame);
  EXPECT_LE(index.bytes(), s.config.block_index_bytes);
  EXPECT_FALSE(index.find(first));
}

TEST(Retention, frees_the_journal_when_writes_stop_after_a_burst) {
  for (const auto mode : {LogMode::push, LogMode::quorum}) {
    AgedStore s(mode, 1, [](EngineConfig& c) { c.retention_bytes = 1; });
    s.settle();
    for (int i = 0; i < 20; i++) s.add(1, std::string(s.config.segment_bytes / 4, 'x'));
    s.settle();
    const auto head = s.engine->status().head;
    ASSERT_GT(head.segment, 4U);
    EXPECT_EQ(s.engine->status().oldest_segment, head.segment);
    s.settle();
    EXPECT_EQ(s.engine->status().head, head) << "an idle server keeps writing checkpoints";
  }
}

TEST(Retention, keeps_a_segment_for_a_log_outside_its_sample) {
  AgedStore s(LogMode::push, 250);
  for (int round = 0; round < 300; round++) {
    for (uint8_t p = 1; p <= 250; p++) ASSERT_TRUE(s.append(p, {put("k", "v", s.ms++)}));
    s.pass(std::chrono::seconds(1));
  }
  for (uint8_t p = 1; p <= 250; p++) s.engine->set_needed(tenure(p, p), {p == 125 ? 3U : 1000U});
  s.settle();
  EXPECT_FALSE(s.changes(125, 0));
  EXPECT_TRUE(s.changes(125, 2));
}

TEST(EndedReplicas, are_deleted_once_time_and_journal_have_passed) {
  AgedStore s(LogMode::push, 1, AgedStore::keep_no_journal);
  for (uint8_t p = 1; p < 31; p += 3) s.split_and_merge(p);
  s.settle();
  s.fill(31, 4);
  s.settle();
  EXPECT_EQ(s.stored_rows(), 31U);
  s.pass(s.config.retention_time / 2);
  s.lose_power();
  s.fill(31, 2);
  s.pass(s.config.retention_time / 2);
  s.settle();
  EXPECT_EQ(s.stored_rows(), 3U) << "the live replica and its parents";
}

TEST(EndedReplicas, stay_while_the_journal_has_their_blocks) {
  AgedStore s(LogMode::push, 1);
  s.add(1);
  s.split_and_merge(1);
  s.outlive_retention();
  EXPECT_TRUE(s.changes(4, 0));
}

TEST(EndedReplicas, are_deleted_with_their_last_successor) {
  AgedStore s(LogMode::push, 1);
  s.split_and_merge(1);
  ASSERT_TRUE(s.wait([&](auto done) { return s.engine->tenures().drop(tenure(4, 4), done); }));
  s.settle();
  EXPECT_EQ(s.stored_rows(), 4U);
  s.engine->reclaimer().purge_trash({}, [](const base::Status& purged) { EXPECT_TRUE(purged); });
  s.settle();
  EXPECT_EQ(s.stored_rows(), 0U);
  EXPECT_FALSE(s.engine->changes().bypassed_since(0, id_of<model::TableUuid>(7), {}));
}

TEST(EndedReplicas, pass_their_bypasses_on) {
  AgedStore s(LogMode::push, 1, AgedStore::keep_no_journal);
  s.split_and_merge(1);
  s.settle();
  s.fill(4, 4);
  s.outlive_retention();
  ASSERT_EQ(s.stored_rows(), 3U);
  EXPECT_TRUE(s.engine->changes().bypassed_since(0, id_of<model::TableUuid>(7), {}));
}

TEST(Purge, frees_many_small_replicas_in_one_tick) {
  AgedStore s(LogMode::push, 100, [](EngineConfig& c) { c.free_records = 100; });
  s.interleave(1);
  for (uint8_t p = 1; p <= 100; p++) ASSERT_TRUE(s.engine->tenures().drop(tenure(p, p), nullptr));
  s.settle();
  s.engine->reclaimer().purge_trash({}, [](const base::Status& purged) { EXPECT_TRUE(purged); });
  s.run();
  ASSERT_EQ(s.engine->status().freeing_extents, 100U);
  s.pass(std::chrono::milliseconds(1));
  EXPECT_EQ(s.engine->status().freeing_extents, 0U);
}

}  // namespace
}  // namespace cantle::store
