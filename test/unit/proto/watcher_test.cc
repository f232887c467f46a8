#include "lib/client/watch/logic/watcher.h"

#include <gtest/gtest.h>

#include "lib/client/watch/logic/cursor.h"
#include "lib/client/watch/logic/witness.h"

namespace cantle::proto::watch {
namespace {

using Type = model::WatchEvent::Type;

// A watch of a quorum table whose keys below "m" are on p1, and the others on p2.
class WatcherTest : public testing::Test {
 protected:
  WatcherTest() {
    base::SeededRandom random(1);
    map->table = model::TableUuid::draw(random);
    map->replication = model::Replication::quorum;
    for (const uint32_t n : {1U, 2U}) {
      model::Partition partition;
      partition.id = model::PartitionId::draw(random);
      partition.region = {n};
      partition.interval = n == 1 ? model::Interval{"", "m"} : model::Interval{"m", ""};
      partition.assignments.emplace_back().server = {"p" + std::to_string(n)};
      map->partitions.push_back(partition);
    }
    EXPECT_TRUE(watcher.step(now).fetch_map);
    watcher.on_map(map, {{"p1"}, {"p2"}}, now);
    polls = watcher.step(now).polls;
  }

  // Answers with `changes` puts, the last of them at `lsn`.
  void answer(const Send& poll, uint64_t lsn, uint64_t changes = 0) {
    model::WatchResult result;
    result.position = poll.request.positions.at(0);
    result.position.lsn = {lsn};
    result.caught_up = model::PartitionId{{static_cast<uint8_t>(poll.to.name.back())}};
    for (uint64_t at = lsn - changes + 1; at <= lsn; at++)
      result.changes.push_back({"a", "v", model::quorum_version({1}, {at}), {at}, {}, {}});
    watcher.on_reply(poll.to, model::WatchReply{{result}}, now);
  }
  std::optional<Type> next() {
    const auto event = watcher.next().value();
    return event ? std::optional(event->type) : std::nullopt;
  }
  void sync() {
    for (const auto& poll : polls) answer(poll, 5);
    EXPECT_EQ(next(), Type::synced);
    polls = watcher.step(now).polls;
  }

  std::shared_ptr<model::Metadata> map = std::make_shared<model::Metadata>();
  base::Instant now{};
  Watcher watcher{1, "t", {}};
  std::vector<Send> polls;
};

TEST_F(WatcherTest, there_is_no_cursor_until_every_partition_has_a_position) {
  answer(polls.at(0), 5);
  EXPECT_EQ(next(), std::nullopt);
  EXPECT_EQ(watcher.cursor(), "");
  EXPECT_TRUE(watcher.step(now).polls.empty());
  answer(polls.at(1), 9);
  EXPECT_EQ(next(), Type::synced);
  EXPECT_EQ(parse_cursor(watcher.cursor()).value().positions.size(), 2U);
}

TEST_F(WatcherTest, the_cursor_of_a_hash_table_shows_no_key_without_the_prefix) {
  map->keyspace = model::Keyspace::hash;
  const auto exported = [&](const std::string& scan) {
    model::WatchPosition position;
    position.keys = {"", "1236"};
    position.lsn = model::Lsn{5};
    position.scan = scan;
    model::WatchOptions options;
    options.from = format_cursor({map->table, "bolt/", {position}});
    Watcher resumed(2, "t", options);
    resumed.on_map(map, {}, now);
    return parse_cursor(resumed.cursor()).value().positions.at(0).scan.value_or("finished");
  };
  EXPECT_EQ(exported("1234acme/1"), "1234bolt/");
  EXPECT_EQ(exported("1234bolt/1"), "1234bolt/1");
  EXPECT_EQ(exported("1234cove/1"), "1235");
  EXPECT_EQ(exported("1235cove/1"), "finished");
}

TEST_F(WatcherTest, a_paused_consumer_causes_no_requests_and_keeps_its_position) {
  sync();
  answer(polls.at(0), 7, 2);
  EXPECT_EQ(next(), Type::put);
  now = now + std::chrono::hours(1);
  EXPECT_TRUE(watcher.step(now).polls.empty());
  EXPECT_EQ(parse_cursor(watcher.cursor()).value().positions.at(0).lsn, model::Lsn{6});
  EXPECT_EQ(next(), Type::put);
  EXPECT_EQ(next(), Type::progress);
  EXPECT_EQ(watcher.step(now).polls.size(), 1U);
}

TEST_F(WatcherTest, a_resumed_watch_syncs_only_after_the_locks_from_before_its_start) {
  sync();
  for (const bool finishes : {true, false}) {
    Watcher resumed(2, "t", {.from = watcher.cursor()});
    resumed.step(now);
    resumed.on_map(map, {{"p1"}, {"p2"}}, now);
    // Answers the new polls; p1 has a lock.
    const auto reply = [&](uint64_t end, uint64_t lock_lsn) {
      for (const auto& poll : resumed.step(now).polls) {
        EXPECT_EQ(poll.request.with_locks, true);
        model::WatchResult result;
        result.position = poll.request.positions.at(0);
        result.position.lsn = {end};
        result.caught_up = model::PartitionId{{static_cast<uint8_t>(poll.to.name.back())}};
        if (poll.to.name == "p1") {
          result.lock_lsn = {lock_lsn};
          EXPECT_LE(poll.request.wait_ms, 100U);
        }
        resumed.on_reply(poll.to, model::WatchReply{{result}}, now);
      }
      auto event = resumed.next();
      while (event && *event && (*event)->type == Type::progress) event = resumed.next();
      return event;
    };
    EXPECT_FALSE(reply(9, 7).value());
    EXPECT_FALSE(reply(12, 9).value());
    if (finishes) {
      EXPECT_EQ(reply(15, 10).value().value().type, Type::synced);
    } else {
      now = now + std::chrono::seconds(90);
      EXPECT_EQ(reply(15, 9).error().code, base::Code::unavailable);
    }
  }
}

TEST_F(WatcherTest, a_reply_for_other_keys_is_an_error) {
  answer({{"p1"}, polls.at(1).request}, 5);
  const auto event = watcher.next();
  ASSERT_FALSE(event);
  EXPECT_EQ(event.error().code, base::Code::malformed);
}

TEST_F(WatcherTest, a_cursor_within_a_reply_has_the_checksum_of_its_block) {
  sync();
  model::WatchResult result;
  result.position = polls.at(0).request.positions.at(0);
  result.changes.push_back({"a", "v", model::quorum_version({1}, {6}), {6}, {}, {}, 77});
  watcher.on_reply({"p1"}, model::WatchReply{{result}}, now);
  EXPECT_EQ(next(), Type::put);
  EXPECT_EQ(parse_cursor(watcher.cursor()).value().positions.at(0).crc, 77U);
}

TEST_F(WatcherTest, a_push_cursor_within_a_reply_has_the_journal_position_of_the_reply) {
  const auto reply = [&](const Send& poll, uint64_t sequence, std::vector<model::WatchChange> changes) {
    model::WatchResult result;
    result.position = poll.request.positions.at(0);
    result.position.lsn = {sequence};
    result.position.source.emplace().points = {{{3}, UINT64_MAX, sequence}};
    result.changes = std::move(changes);
    watcher.on_reply(poll.to, model::WatchReply{{result}}, now);
  };
  for (const auto& poll : polls) reply(poll, 5, {});
  while (next()) continue;
  reply(watcher.step(now).polls.at(0), 9, {{"a", "v", model::quorum_version({1}, {6}), {6}, {}, {}}});
  EXPECT_EQ(next(), Type::put);
  EXPECT_EQ(parse_cursor(watcher.cursor()).value().positions.at(0).source.value().points,
            (std::vector<model::WatchPoint>{{{3}, UINT64_MAX, 9}}));
}

TEST_F(WatcherTest, a_push_watch_takes_the_point_of_a_witness_only_after_an_unconfirmed_position) {
  const model::WatchPoint followed{{3}, 30, 5}, witness{{2}, UINT64_MAX, 8};
  for (const std::string detail : {kUnconfirmed, ""}) {
    model::WatchPosition position;
    position.keys = {"", "m"};
    position.lsn = {5};
    position.source.emplace().server = {"p1"};
    position.source->points = {followed};
    Watcher resumed(2, "t", {.from = format_cursor({map->table, "", {position}, {}})});
    resumed.on_map(map, {{"p1"}, {"p2"}}, now);
    const auto refuse = [&](base::Code code, const std::string& with) {
      const auto poll = resumed.step(now).polls.at(0);
      model::WatchResult result;
      result.position = poll.request.positions.at(0);
      result.error = base::code_name(code);
      result.detail = with;
      resumed.on_reply(poll.to, model::WatchReply{{result}}, now);
      EXPECT_TRUE(resumed.next());
    };
    refuse(base::Code::feed_lost, detail);
    refuse(base::Code::stale_route, witness_detail(witness));
    EXPECT_EQ(parse_cursor(resumed.cursor()).value().positions.at(0).source.value().points,
              std::vector{detail.empty() ? followed : witness});
  }
}

TEST_F(WatcherTest, a_map_with_another_timeline_ends_running_and_resumed_watches) {
  sync();
  Watcher resumed(2, "t", {.from = watcher.cursor()});
  const auto later = std::make_shared<model::Metadata>(*map);
  later->txnseq = map->txnseq.next();
  model::set_timeline(*later, model::next_timeline({}, 0, 0));
  for (auto* each : {&watcher, &resumed}) {
    each->on_map(later, {}, now);
    const auto event = each->next();
    ASSERT_FALSE(event);
    EXPECT_TRUE(model::is_timeline_change(event.error()));
  }
}

TEST_F(WatcherTest, changes_of_a_later_timeline_are_not_delivered) {
  sync();
  polls.at(0).request.positions.at(0).epoch = first_epoch(model::next_timeline({}, 0, 0));
  answer(polls.at(0), 7, 2);
  const auto event = watcher.next();
  ASSERT_FALSE(event);
  EXPECT_TRUE(model::is_timeline_change(event.error()));
}

TEST(WatchCursor, format_1_is_still_read) {
  const auto quorum = parse_cursor("0182f9ca0ead503c67d6359821ca14d04c00010000010202000025e9c82c").value();
  EXPECT_EQ(quorum.positions.at(0).lsn, model::Lsn{2});
  EXPECT_FALSE(quorum.positions.at(0).crc);
  const auto push = parse_cursor(
                        "01ff1d1e36579ba8acfd87b732f78190830001000001010000010270318194ebdc0301d3c5f3feaa3480b5f2feaa34"
                        "000000ea3dfdc2")
                        .value();
  EXPECT_EQ(push.positions.at(0).source.value().server.name, "p1");
  EXPECT_EQ(parse_cursor(format_cursor(push)).value(), push);
}

TEST_F(WatcherTest, a_truncated_or_mistyped_cursor_is_refused) {
  sync();
  const auto text = watcher.cursor();
  ASSERT_TRUE(parse_cursor(text));
  for (size_t i = 0; i < text.size(); i++) {
    auto mistyped = text;
    mistyped[i] = text[i] == '0' ? '1' : '0';
    EXPECT_FALSE(parse_cursor(mistyped)) << i;
    EXPECT_FALSE(parse_cursor(text.substr(0, i))) << i;
  }
}

}  // namespace
}  // namespace cantle::proto::watch
