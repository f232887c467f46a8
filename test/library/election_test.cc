// Elections in C++ and C. ENDPOINTS names a cluster with the table orders; see test/bats/clients/locks.bats.
#include <cantle.h>
#include <cantle/election.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <future>

namespace cantle {
namespace {

using namespace std::chrono_literals;

struct Elections : testing::Test {
  Client client = Client::connect({.endpoints = {std::getenv("ENDPOINTS")}, .timeout = 60s}).value();
};

Status count_once(Transaction& txn) {
  txn.increment("orders", "count");
  return std::monostate();
}

TEST_F(Elections, a_term_is_fenced_and_run_campaigns_again_after_a_loss_or_outage) {
  const Election election(client, "orders", "fenced", {.value = "a"});
  std::vector<Version> tokens;
  const auto result = election.run([&](Term& term) -> Status {
    tokens.push_back(term.token());
    EXPECT_EQ(election.leader().value()->token, term.token());
    term.transact(count_once).value();
    if (tokens.size() == 2) throw Exception({ErrorCode::unavailable, "an outage"});
    if (tokens.size() == 3) return Error{ErrorCode::invalid, "the end"};
    const auto other_check = term.transact([](Transaction& txn) -> Status {
      txn.check(TxnOp::check("orders", "count", Expect::absent()));
      return std::monostate();
    });
    EXPECT_EQ(other_check.error().check, 1U);
    EXPECT_TRUE(term.held());
    client.remove("orders", "fenced").value();
    auto fenced = term.transact(count_once);
    EXPECT_EQ(fenced.error().check, 0U);
    EXPECT_FALSE(term.held());
    return fenced;
  });
  EXPECT_EQ(result.error().message, "the end");
  EXPECT_TRUE(tokens.size() == 3 && tokens[0] < tokens[1] && tokens[1] < tokens[2]);
  EXPECT_EQ(client.get("orders", "count")->value, "3");
  EXPECT_FALSE(election.leader().value());
}

TEST_F(Elections, an_observer_sees_each_leader_and_stop_ends_terms_and_campaigns) {
  std::atomic<int> seen = 0;
  std::vector<std::string> values;
  const auto candidate = [&](const std::string& value, int last) {
    return std::async(std::launch::async, [this, &seen, value, last] {
      const auto lead = [](Term& term) -> Status {
        while (term.held()) std::this_thread::sleep_for(5ms);
        return std::monostate();
      };
      return Election(client, "orders", "observed", {.value = value}).run(lead, [&] { return seen > last; });
    });
  };
  std::vector<std::future<Status>> runs;
  runs.push_back(candidate("a", 0));
  const auto on_leader = [&](const Leader& leader) {
    values.push_back(leader.value);
    if (seen == 0) runs.push_back(candidate("b", 1));
    if (seen == 1) runs.push_back(candidate("c", 1));
    ++seen;
  };
  EXPECT_TRUE(Election(client, "orders", "observed").observe(on_leader, [&] { return seen == 2; }));
  for (auto& run : runs) EXPECT_TRUE(run.get());
  EXPECT_EQ(values, (std::vector<std::string>{"a", "b"}));
  EXPECT_EQ(Election(client, "missing", "k").run({}).error().code, ErrorCode::no_such_table);
}

using Future = std::unique_ptr<cantle_future, decltype(&cantle_future_free)>;

TEST_F(Elections, the_c_interface_campaigns_and_tells_a_lost_lock_from_another_check) {
  std::vector<Future> futures;
  const auto await = [&](cantle_future* future) {
    return cantle_future_wait(futures.emplace_back(future, cantle_future_free).get(), CANTLE_FOREVER);
  };
  cantle_client_options settings{};
  settings.endpoints = std::getenv("ENDPOINTS");
  auto* own = cantle_open(&settings);
  const auto key = cantle_text_key("from-c");
  EXPECT_EQ(await(cantle_leader(own, "orders", key, nullptr, 0))->code, CANTLE_NOT_FOUND);
  auto* pending = cantle_leader(own, "orders", key, nullptr, CANTLE_FOREVER);
  cantle_lock_options options{};
  options.owner = "c";
  auto* term = cantle_campaign_new(own, "orders", key, &options);
  const char* token = await(cantle_lock_acquire(term, CANTLE_FOREVER))->version;
  const auto* leader = await(pending);
  ASSERT_EQ(leader->record_count, 1U);
  EXPECT_STREQ(leader->records[0].value.data, "c");
  EXPECT_STREQ(leader->records[0].version, token);
  EXPECT_EQ(await(cantle_leader(own, "orders", key, token, 50))->code, CANTLE_NOT_FOUND);

  client.remove("orders", "from-c").value();
  auto* txn = cantle_txn_begin(own, 0);
  const cantle_op absent{CANTLE_OP_CHECK_ABSENT, "orders", cantle_text_key("none"), {}, 0, 0, 0};
  cantle_txn_add(txn, &absent);
  cantle_txn_add(txn, cantle_lock_check(term));
  const auto* commit = await(cantle_txn_commit(txn));
  EXPECT_EQ(commit->code, CANTLE_CONDITION_FAILED);
  EXPECT_EQ(commit->number, 1);
  cantle_txn_free(txn);
  cantle_lock_free(term);
  await(cantle_close(own));
  cantle_client_free(own);
}

}  // namespace
}  // namespace cantle
