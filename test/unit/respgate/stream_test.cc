// What the comparison with redis-server cannot check: clocks, cost, blocking and limits.
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

class RespStream : public RespHarness {
 protected:
  void add_entries(int count) {
    ASSERT_EQ(run({"xgroup", "create", "s", "g", "0", "mkstream"}).text, "OK");
    std::vector<Args> commands;
    for (int i = 1; i <= count; ++i) commands.push_back({"xadd", "s", std::to_string(i), "f", std::string(100, 'v')});
    ASSERT_EQ(std::ssize(exec(commands).items), count);
  }
};

TEST_F(RespStream, a_clock_that_steps_back_gives_ascending_ids_and_no_negative_idle_time) {
  add_entries(0);
  const auto now = std::to_string(store_.time_ms);
  EXPECT_EQ(run({"xadd", "s", "*", "a", "b"}).text, now + "-0");
  run({"xreadgroup", "group", "g", "c", "streams", "s", ">"});
  store_.time_ms -= 500;
  EXPECT_EQ(run({"xadd", "s", "*", "a", "b"}).text, now + "-1");
  EXPECT_EQ(show({"xpending", "s", "g", "-", "+", "9"}), "[[" + now + "-0, c, 0, 1]]");
  store_.time_ms += 600;
  EXPECT_EQ(show({"xclaim", "s", "g", "d", "101", now, "justid"}), "[]");
  EXPECT_EQ(show({"xclaim", "s", "g", "d", "100", now, "justid"}), "[" + now + "-0]");
}

TEST_F(RespStream, ids_and_idle_times_use_the_servers_clock) {
  add_entries(0);
  const auto id = std::to_string(store_.time_ms) + "-0";
  store_.clock_error_ms = -3'600'000;
  EXPECT_EQ(run({"xadd", "s", "*", "a", "b"}).text, id);
  run({"xreadgroup", "group", "g", "c", "streams", "s", ">"});
  run({"xgroup", "createconsumer", "s", "g", "d"});
  store_.clock_error_ms = 3'600'000;
  store_.time_ms += 7;
  EXPECT_EQ(show({"xinfo", "consumers", "s", "g"}),
            "[[name, c, pending, 1, idle, 7, inactive, 7], [name, d, pending, 0, idle, 7, inactive, -1]]");
  EXPECT_EQ(show({"xclaim", "s", "g", "d", "8", id, "justid"}), "[]");
  EXPECT_EQ(show({"xautoclaim", "s", "g", "d", "7", "0", "justid"}), "[0-0, [" + id + "], []]");
  store_.time_ms += 2;
  EXPECT_EQ(show({"xpending", "s", "g", "-", "+", "9"}), "[[" + id + ", d, 2, 1]]");
}

// Redis 7.0 also refuses it, but with an unrelated message.
TEST_F(RespStream, a_generated_sequence_number_does_not_overflow) {
  run({"xadd", "s", "1-18446744073709551615", "a", "b"});
  EXPECT_NE(run({"xadd", "s", "1-*", "a", "b"}).text.find("equal or smaller"), std::string::npos);
}

TEST_F(RespStream, a_blocked_read_resumes_after_the_last_id_that_it_saw) {
  add_entries(3);
  const auto wait = run_command({"xread", "block", "0", "streams", "s", "new", "$", "$"}).wait.value_or(Wait{});
  EXPECT_EQ(wait.keys, (Args{"s", "new"}));
  ASSERT_EQ(wait.retry, (Args{"xread", "block", "0", "count", "1000", "streams", "s", "new", "3-0", "0-0"}));
  run({"xadd", "s", "4", "a", "b"});
  EXPECT_EQ(show(wait.retry), "[[s, [[4-0, [a, b]]]]]");
}

TEST_F(RespStream, the_lag_counts_only_entries_that_a_trim_has_left) {
  add_entries(35);
  const auto position = [this] {
    const auto group = run({"xinfo", "groups", "s"}).items.at(0);
    return "read " + show_reply(group.items.at(9)) + ", lag " + show_reply(group.items.at(11));
  };
  run({"xreadgroup", "group", "g", "c", "count", "5", "streams", "s", ">"});
  run({"xtrim", "s", "maxlen", "10"});
  EXPECT_EQ(position(), "read 5, lag 10");
  run({"xreadgroup", "group", "g", "c", "count", "4", "streams", "s", ">"});
  EXPECT_EQ(position(), "read 29, lag 6");
  run({"xtrim", "s", "maxlen", "0"});
  EXPECT_EQ(position(), "read 29, lag 0");
}

TEST_F(RespStream, a_read_or_claim_that_finds_nothing_resets_the_idle_time_once_a_second) {
  for (const auto& poll : std::vector<Args>{{"xreadgroup", "group", "g", "c", "block", "0", "streams", "s", ">"},
                                            {"xreadgroup", "group", "g", "c", "streams", "s", "0"},
                                            {"xclaim", "s", "g", "c", "0", "9"},
                                            {"xautoclaim", "s", "g", "c", "0", "0"}}) {
    SCOPED_TRACE(testing::PrintToString(poll));
    run({"del", "s"});
    add_entries(0);
    run(poll);
    EXPECT_EQ(show({"xinfo", "consumers", "s", "g"}), "[[name, c, pending, 0, idle, 0, inactive, -1]]");
    run({"xadd", "s", "1", "a", "b"});
    run({"xreadgroup", "group", "g", "c", "streams", "s", ">"});
    run({"xack", "s", "g", "1"});
    const auto before = store_.commits;
    store_.time_ms += 999;
    run(poll);
    EXPECT_EQ(store_.commits, before);
    store_.time_ms += 1;
    run(poll);
    EXPECT_EQ(show({"xinfo", "consumers", "s", "g"}), "[[name, c, pending, 0, idle, 0, inactive, 1000]]");
  }
}

TEST_F(RespStream, a_woken_consumer_that_finds_nothing_writes_nothing_that_would_wake_the_others) {
  add_entries(0);
  std::vector<Unit> units;
  units.push_back(unit_of({"xreadgroup", "group", "g", "c", "block", "0", "streams", "s", ">"}));
  units[0].turn.ticket = 1;
  const auto before = store_.commits;
  run_pipeline(units);
  EXPECT_TRUE(units[0].wait);
  EXPECT_EQ(store_.commits, before);
}

TEST_F(RespStream, commands_read_and_write_only_a_few_pages) {
  add_entries(5000);
  run({"xreadgroup", "group", "g", "c", "count", "4000", "streams", "s", ">"});
  ASSERT_GT(store_.records.size(), 400U);
  for (const auto& command : std::vector<Args>{{"xadd", "s", "maxlen", "5000", "*", "a", "b"},
                                               {"xrange", "s", "2000", "+", "count", "1"},
                                               {"xdel", "s", "2500"},
                                               {"xreadgroup", "group", "g", "d", "count", "1", "streams", "s", ">"},
                                               {"xreadgroup", "group", "g", "d", "streams", "s", "0"},
                                               {"xautoclaim", "s", "g", "d", "0", "1000", "count", "1"},
                                               {"xack", "s", "g", "3000"},
                                               {"xpending", "s", "g"},
                                               {"xinfo", "stream", "s", "full"}}) {
    store_.clear_cache();
    store_.bytes_read = 0;
    EXPECT_NE(run(command).kind, Reply::Kind::error) << command[0];
    EXPECT_LT(store_.bytes_read, 40'000U) << command[0];
    EXPECT_LT(store_.last_commit.size(), 20U) << command[0];
  }
}

TEST_F(RespStream, long_pending_lists_are_redelivered_claimed_and_deleted_in_full) {
  add_entries(2500);
  for (const auto* position : {">", "0"}) {
    const auto reply = run({"xreadgroup", "group", "g", "c", "streams", "s", position});
    EXPECT_EQ(reply.items.at(0).items.at(1).items.size(), 2500U);
  }
  EXPECT_EQ(run({"xautoclaim", "s", "g", "d", "0", "-", "count", "2000"}).items.at(0).text, "2001-0");
  EXPECT_EQ(show({"xpending", "s", "g", "2000", "+", "2"}), "[[2000-0, d, 0, 3], [2001-0, c, 0, 2]]");
  EXPECT_EQ(show({"xgroup", "delconsumer", "s", "g", "d"}), "2000");
  EXPECT_EQ(show({"xpending", "s", "g"}), "[500, 2001-0, 2500-0, [[c, 500]]]");
}

TEST_F(RespStream, a_reply_over_the_limit_delivers_nothing) {
  add_entries(0);
  for (int i = 0; i < 65; ++i) run({"xadd", "s", "*", "f", std::string(size_t{1} << 20, 'v')});
  run({"xadd", "small", "1", "a", "b"});
  run({"xgroup", "create", "small", "g", "0"});
  EXPECT_EQ(run({"xreadgroup", "group", "g", "c", "noack", "streams", "small", "s", ">", ">"}).kind,
            Reply::Kind::error);
  EXPECT_EQ(show({"xreadgroup", "group", "g", "c", "streams", "small", ">"}), "[[small, [[1-0, [a, b]]]]]");
}

TEST_F(RespStream, approximate_trimming_makes_progress_under_a_small_limit) {
  add_entries(50);
  EXPECT_EQ(show({"xtrim", "s", "maxlen", "~", "5"}), "0");
  EXPECT_EQ(show({"xtrim", "s", "maxlen", "~", "5", "limit", "10"}), "10");
}

}  // namespace
}  // namespace cantle::respgate
