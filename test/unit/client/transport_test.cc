#include <array>
#include <deque>

#include "lib/client/route_maps.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/io/task_deadline.h"
#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

TEST(KeyOrder, requests_for_one_key_arrive_in_order_however_the_channels_interleave) {
  for (uint64_t seed = 1; seed <= 20; seed++) {
    base::SeededRandom random(seed);
    KeyOrder order;
    std::array<std::deque<std::pair<int, std::vector<uint64_t>>>, 2> channels;
    std::map<uint64_t, int> latest;
    for (int n = 0; n < 1000; n++) {
      const std::vector keys{random.below(20), random.below(20)};
      if (const auto channel = order.begin(keys, random.chance(0.5) ? Channel::bulk : Channel::small))
        channels[static_cast<size_t>(*channel)].emplace_back(n, keys);
      for (auto& queue = channels[random.below(2)]; !queue.empty() && random.chance(0.6); queue.pop_front()) {
        const auto& [number, delivered] = queue.front();
        for (const auto key : delivered) ASSERT_LE(std::exchange(latest[key], number), number) << seed;
        order.end(delivered);
      }
    }
  }
}

TEST(Distances, near_servers_keep_their_order_and_a_lasting_change_is_followed) {
  using Names = std::vector<model::ServerId>;
  const Names all{{"silent"}, {"far"}, {"b"}, {"a"}};
  Distances distances;
  const auto sorted = [&] {
    auto names = all;
    distances.sort(names);
    return names;
  };
  const base::Instant now{1s};
  for (const auto& server : all) EXPECT_TRUE(distances.start_probe(server, now));
  EXPECT_FALSE(distances.start_probe({"a"}, now));
  EXPECT_TRUE(distances.awaited(all));
  distances.probed({"a"}, now, 1ms);
  EXPECT_FALSE(distances.awaited(all));
  distances.probed({"b"}, now, 2ms);
  distances.probed({"far"}, now, 80ms);
  distances.probed({"b"}, now, 300ms);
  EXPECT_EQ(sorted(), (Names{{"b"}, {"a"}, {"far"}, {"silent"}}));
  for (int i = 0; i < 2; i++) distances.probed({"b"}, now, 300ms);
  EXPECT_EQ(sorted(), (Names{{"a"}, {"far"}, {"b"}, {"silent"}}));
}

TEST(Silence, needs_an_unanswered_probe_and_ends_with_any_input) {
  Silence silence;
  const auto ticks = [&](int count, bool waiting, uint64_t received) {
    std::string actions;
    while (count-- > 0) actions += ".PA"[static_cast<size_t>(silence.tick(waiting, received))];
    return actions;
  };
  EXPECT_EQ(ticks(8, false, 0), "........");
  EXPECT_EQ(ticks(5, true, 0), ".P...");
  silence.heard();
  EXPECT_EQ(ticks(6, true, 0), ".P...A");
  EXPECT_EQ(ticks(16, false, 0), ".....P.........P");
  EXPECT_TRUE(silence.silent());
  EXPECT_EQ(ticks(7, true, 1), "..P...A");
  ticks(6000, false, 1);
  EXPECT_FALSE(silence.silent());
}

struct SteppedTimers final : coord::Timers {
  base::Instant now() override { return {}; }
  void after(base::Duration, std::function<void()> fn) override { due.push_back(std::move(fn)); }
  void fire() {
    for (const auto& fn : std::exchange(due, {})) fn();
  }
  std::vector<std::function<void()>> due;
};

TEST(Hedge, passes_over_silence_and_failure_but_waits_for_a_reply_that_is_arriving) {
  SteppedTimers timers;
  std::deque<Hedge::Done> calls;
  std::vector<size_t> seen;
  bool receiving = true;
  Hedge hedge{.servers = 4, .deadline = {1s}};
  hedge.ask = [&](size_t, base::Duration, Hedge::Done done) { calls.push_back(std::move(done)); };
  hedge.settles = [&](size_t server, const Hedge::Reply& reply) {
    seen.push_back(server);
    return reply.has_value();
  };
  hedge.exhausted = [] { ADD_FAILURE(); };
  hedge.receiving = [&](size_t) { return receiving; };
  run_hedged(timers, hedge);
  timers.fire();
  EXPECT_EQ(calls.size(), 1U);
  receiving = false;
  timers.fire();
  calls.at(1)(base::fail(base::Code::unavailable, "down"));
  calls.at(2)("first");
  calls.at(0)("late");
  timers.fire();
  EXPECT_EQ(calls.size(), 3U);
  EXPECT_EQ(seen, (std::vector<size_t>{1, 2}));
}

TEST(FallbackMaps, a_slow_source_is_overtaken_by_a_map_but_not_by_an_error) {
  struct Source final : MapSource {
    void fetch(const std::string&, MapPtr, model::TxnSeq, base::Duration, Done<MapPtr> done) override { reply = done; }
    Done<MapPtr> reply;
  } first, second;
  SteppedTimers timers;
  FallbackMaps maps(first, second, timers);
  std::vector<uint64_t> results;
  for (const bool has_map : {true, false}) {
    maps.fetch("t", nullptr, {}, 3s, [&](const auto& map) { results.push_back(map.value()->txnseq.value); });
    timers.fire();
    has_map ? second.reply(map_of(1, {""})) : second.reply(base::fail(base::Code::no_such_table, "no table"));
    first.reply(map_of(2, {""}));
  }
  EXPECT_EQ(results, (std::vector<uint64_t>{1, 2}));
}

struct TransportTest : testing::Test {
  void put(const std::string& key, size_t bytes) { write({{.key = key, .value = std::string(bytes, 'v')}}); }
  void write(std::vector<model::BatchOp> ops) {
    pending++;
    client.batch("t", std::move(ops), {}, [this](const auto& reply) { pending -= reply ? 1 : 0; });
  }
  bool finish() {
    return loop.run_for(20s, [&] { return pending == 0; });
  }
  // One partition for every three letters.
  model::ScanRequest alphabet() {
    cluster.maps = {map_of(1, {"", "d", "g", "j", "m", "p", "s", "v", "y"})};
    for (const char key : letters) cluster.records[std::string(1, key)] = "v";
    model::ScanRequest request;
    request.table = "t";
    return request;
  }

  io::Loop loop;
  FakeCluster cluster{loop};
  Client client{loop, cluster, cluster, {.identity = {}, .retry = {}, .attempt = 10s}};  // a retry may reorder writes
  int pending = 0;
  const std::string letters = "abcdefghijklmnopqrstuvwxyz";
};

TEST_F(TransportTest, a_small_write_overtakes_large_ones_unless_they_share_a_key) {
  cluster.maps = {map_of(1, {""}, {"p1"})};
  for (const char* key : {"a", "b", "c", "d", "e", "f"}) put(key, 1000000);
  put("e", 1);
  put("small", 1);
  write({{.key = "f", .value = "batch"}, {.key = "small", .value = "batch"}});
  put("small", 2);
  ASSERT_TRUE(finish());
  EXPECT_TRUE(std::ranges::find(cluster.log, "p1 put small") < std::ranges::find(cluster.log, "p1 put f"));
  EXPECT_EQ(cluster.records["e"].size(), 1U);
  EXPECT_TRUE(cluster.records["f"] == "batch");
  EXPECT_EQ(cluster.records["small"], "vv");
}

TEST_F(TransportTest, a_request_is_not_repeated_while_its_server_answers_probes) {
  cluster.maps = {quorum_map_of(1, {""})};
  cluster.reply_after = 2;
  client.put("t", "a", "v", {}, [](const auto&) {});
  EXPECT_FALSE(loop.run_for(1200ms, [&] { return cluster.log.size() > 1; }));
  EXPECT_EQ(cluster.log.size(), 1U);
}

TEST_F(TransportTest, a_slow_server_is_used_only_as_the_last_resort) {
  cluster.verdict("p2") = {.clock = model::ClockState::unconfirmed, .slow = true};
  for (const char key : letters) put(std::string(1, key), 1);
  ASSERT_TRUE(finish());
  for (const auto& line : cluster.log) EXPECT_FALSE(line.starts_with("p2"));
  cluster.stop("p1");
  cluster.stop("p3");
  put("a", 1);
  EXPECT_TRUE(finish());
}

TEST_F(TransportTest, a_write_follows_a_pending_one_to_the_same_key_when_verdicts_change) {
  cluster.clock_ms = 1'700'000'000'000;
  cluster.verdict("p2").slow = cluster.verdict("p3").slow = true;
  cluster.after = [&](const std::string&) { cluster.silent = true; };
  // A write waits behind the batch, so the batch gets a fixed version and later writes need not wait for its reply.
  put("c", 1);
  write({{.key = "a", .value = "batch"}, {.key = "c", .value = "batch"}});
  put("c", 2);
  ASSERT_TRUE(loop.run_for(20s, [&] { return cluster.log.size() == 3; }));
  cluster.verdict("p1").slow = true;
  cluster.verdict("p2").slow = false;
  put("a", 2);
  put("b", 1);
  ASSERT_TRUE(loop.run_for(20s, [&] { return cluster.log.size() >= 5; }));
  std::ranges::sort(cluster.log);
  EXPECT_EQ(cluster.log, (std::vector<std::string>{"p1 batch ", "p1 put a", "p1 put c", "p1 put c", "p2 put b"}));
}

TEST_F(TransportTest, pages_that_were_read_ahead_obey_a_lowered_limit) {
  auto request = alphabet();
  ReadAhead pages(client);
  std::string seen;
  do {
    request.limit = seen.size() < 9 ? 2 : 1;
    const auto page = await<model::ScanReply>(loop, 20s, [&](auto done) { pages.scan(request, {}, done); }).value();
    EXPECT_LE(page.records.size(), request.limit);
    for (const auto& record : page.records) seen += record.key;
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  EXPECT_EQ(seen, letters);
}

TEST_F(TransportTest, a_full_page_spans_partitions_up_to_its_limit) {
  auto request = alphabet();
  const auto read = [&] {
    return io::sync_wait(loop, 20s,
                         scan_full_page(client, {.memory = kGatewayReadAhead}, request, client.default_timeout()));
  };
  request.limit = 10;
  const auto first = read().value();
  EXPECT_EQ(first.records.size(), 10U);
  request.cursor = first.cursor;
  EXPECT_EQ(read().value().records.at(0).key, "k");
}

}  // namespace
}  // namespace cantle::client
