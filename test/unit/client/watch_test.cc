#include "lib/client/watch/watch.h"

#include <gtest/gtest.h>

#include <list>
#include <optional>
#include <string>
#include <vector>

#include "lib/client/watch/start_gate.h"
#include "lib/client/watch/watch_group.h"
#include "lib/common/model/messages/watch_messages.h"
#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

// A quorum table whose partitions begin at "" and "m", both on p1. The test answers the polls.
class WatchedTable : public testing::Test {
 protected:
  struct Poll {
    model::WatchRequest request;
    rpc::Responder responder;
  };

  WatchedTable() {
    cluster.maps = {quorum_map_of(1, {"", "m"}, {"p1"})};
    cluster.server("p1").handle("watch", [this](const rpc::Call& call, const rpc::Responder& responder) {
      polls.push_back({wire::decode<model::WatchRequest>(call.params).value(), responder});
    });
  }

  Watch& open(const std::string& prefix) {
    return watches.emplace_back(client, "t", model::WatchOptions{.prefix = prefix}, [] {});
  }
  bool wait(const std::function<bool()>& done) { return loop.run_for(60s, done); }
  bool wait_for_polls(size_t count) {
    return wait([&] { return polls.size() >= count; });
  }
  void catch_up(size_t index) {
    model::WatchReply reply;
    for (const auto& position : polls.at(index).request.positions) {
      auto& result = reply.results.emplace_back();
      result.position = position;
      result.position.lsn = model::Lsn{5};
      result.caught_up = model::PartitionId{};
    }
    polls.at(index).responder.ok(wire::encode(reply));
  }
  void refuse(size_t index) { polls.at(index).responder.fail({base::Code::overloaded, "too many watches"}); }
  void put(const std::string& key) {
    client.put("t", key, "v", {}, [](const base::Result<model::WriteReply>& reply) { EXPECT_TRUE(reply); });
  }
  bool wait_for_record(const std::string& key) {
    return wait([&] { return cluster.records.contains(key); });
  }

  io::Loop loop;
  FakeCluster cluster{loop};
  Client client{loop, cluster, cluster, {}};
  std::list<Watch> watches;
  std::vector<Poll> polls;
};

TEST_F(WatchedTable, a_write_waits_for_the_start_of_an_unread_watch_of_its_partition) {
  auto& watch = open("a");
  watch.start_before_writes();
  put("a1");
  put("z");
  ASSERT_TRUE(wait_for_polls(1) && wait_for_record("z"));
  EXPECT_FALSE(cluster.records.contains("a1"));
  catch_up(0);
  ASSERT_TRUE(wait_for_record("a1"));
  EXPECT_EQ(watch.next().value().value().type, model::WatchEvent::Type::synced);
}

TEST_F(WatchedTable, closing_a_starting_watch_releases_the_writes) {
  open("").start_before_writes();
  put("a");
  ASSERT_TRUE(wait_for_polls(1));
  watches.clear();
  EXPECT_TRUE(wait_for_record("a"));
}

TEST_F(WatchedTable, closing_a_watch_ends_its_waiting_poll) {
  open("a").start_before_writes();
  ASSERT_TRUE(wait_for_polls(1));
  catch_up(0);
  ASSERT_TRUE(wait_for_polls(2));
  EXPECT_GT(polls[1].request.wait_ms, 0U);
  watches.clear();
  ASSERT_TRUE(wait_for_polls(3));
  EXPECT_EQ(polls[2].request.id, polls[1].request.id);
  EXPECT_TRUE(polls[2].request.positions.empty());
}

TEST_F(WatchedTable, a_full_server_fails_a_new_watch_at_once) {
  auto& watch = open("a");
  watch.start_before_writes();
  put("a1");
  ASSERT_TRUE(wait_for_polls(1));
  refuse(0);
  ASSERT_TRUE(wait_for_record("a1"));
  EXPECT_EQ(watch.next().error().code, base::Code::overloaded);
}

TEST_F(WatchedTable, a_running_watch_polls_a_full_server_without_waiting) {
  auto& watch = open("a");
  watch.start_before_writes();
  ASSERT_TRUE(wait_for_polls(1));
  catch_up(0);
  ASSERT_TRUE(wait_for_polls(2));
  refuse(1);
  ASSERT_TRUE(wait([&] { return !watch.next() || polls.size() == 3; }));
  ASSERT_TRUE(watch.next());
  EXPECT_EQ(polls.at(2).request.wait_ms, 0U);
}

TEST_F(WatchedTable, watches_share_their_map_fetches) {
  for (int i = 0; i < 100; i++) open("a");
  ASSERT_TRUE(wait_for_polls(100));
  EXPECT_LE(cluster.fetches, 2U);
}

TEST_F(WatchedTable, the_limit_on_watches_counts_only_open_ones) {
  for (size_t i = 0; i < WatchGroup::kWatchesMax; i++) open("a");
  EXPECT_TRUE(watches.back().next());
  const auto refused = open("a").next();
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, base::Code::overloaded);
  watches.pop_front();
  EXPECT_TRUE(open("a").next());
}

TEST(StartGate, writes_pass_in_order_and_wait_only_for_earlier_watches) {
  io::Loop loop;
  StartGate gate(loop);
  std::string passed;
  const auto write = [&](char name, const std::string& table) {
    gate.pass(gate.last(), {{table, {"a", "b"}}}, loop.now() + 1h, [&passed, name](const base::Status& status) {
      EXPECT_TRUE(status);
      passed += name;
    });
  };
  const auto first = gate.add("t");
  write('1', "t");
  const auto second = gate.add("t");
  write('2', "t");
  write('x', "other");
  gate.add("t");
  gate.update(second, {});
  gate.update(first, {model::Interval{"", "m"}});
  EXPECT_EQ(passed, "x");
  gate.update(first, {model::Interval{"b", "m"}});
  EXPECT_EQ(passed, "x12");
}

TEST(StartGate, a_write_fails_at_its_deadline) {
  io::Loop loop;
  StartGate gate(loop);
  std::vector<base::Status> results;
  const auto watch = gate.add("t");
  gate.pass(watch, {{"t", {}}}, loop.now() + 60ms, [&](const base::Status& status) { results.push_back(status); });
  ASSERT_TRUE(loop.run_for(60s, [&] { return !results.empty(); }));
  gate.update(watch, {});
  ASSERT_EQ(results.size(), 1U);
  EXPECT_EQ(results[0].error().code, base::Code::unavailable);
}

}  // namespace
}  // namespace cantle::client
