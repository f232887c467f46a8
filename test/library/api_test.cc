// Tests of the installed libcantle against a real cluster. test/bats/library.bats builds and runs them.
#include <cantle/client.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cmath>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <thread>

namespace cantle {
namespace {

using namespace std::chrono_literals;
using Names = std::vector<std::string>;

std::string setting(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : "";
}

ClientOptions options() {
  return {.endpoints = {setting("ENDPOINTS")},
          .token = setting("TOKEN"),
          .tls = {setting("CANTLE_TLS_CA"), setting("CANTLE_TLS_CERT"), setting("CANTLE_TLS_KEY")},
          .timeout = 60s};
}

template <class T>
std::optional<ErrorCode> code(const Result<T>& result) {
  return result ? std::nullopt : std::optional(result.error().code);
}

void shell(const std::string& command) { ASSERT_EQ(std::system(command.c_str()), 0) << command; }

Changes next_events(Watch& watch, size_t count) {
  Changes all;
  for (int waits = 0; (!all.synced || all.events.size() < count) && waits < 60;) {
    auto changes = watch.next(1s).value();
    if (changes.events.empty()) ++waits;
    changes.events.insert(changes.events.begin(), all.events.begin(), all.events.end());
    all = std::move(changes);
  }
  EXPECT_EQ(all.events.size(), count);
  return all;
}

struct Api : testing::Test {
  Names scan(const std::string& table, ScanOptions what) {
    Names names;
    do {
      const auto page = client.scan(table, what).value();
      for (const auto& record : page.records) names.push_back(record.key.name);
      what.cursor = page.cursor;
    } while (!what.cursor.empty());
    return names;
  }

  Client client = Client::connect(options()).value();
};
using Cluster = Api;
using Secure = Api;
using Redis = Api;

TEST_F(Api, reads_writes_and_scans_binary_records) {
  const std::string bytes("a\xff\0z", 4);
  for (const char* table : {"orders", "pushed"}) {
    const auto version = client.put(table, bytes, bytes).value();
    EXPECT_EQ(client.get(table, bytes)->value, bytes);
    EXPECT_EQ(client.get(table, bytes, {.timeout = Duration::max()})->version, version);
    client.batch(table, {{"a1", ""}, {"a2", "x"}, {"b", "y"}, {"a3", std::nullopt}}).value();
    EXPECT_EQ(scan(table, {.prefix = "a", .limit = 1}), (Names{"a1", "a2", bytes}));
    EXPECT_EQ(scan(table, {.prefix = "a\xff"}), Names{bytes});
    EXPECT_EQ(scan(table, {.prefix = "a", .begin = "a2", .end = "c"}), (Names{"a2", bytes}));
    const auto first = client.page(table, {.prefix = "a", .limit = 2}).value();
    const auto last = client.page(table, {.prefix = "a", .cursor = first.cursor, .limit = 2}).value();
    EXPECT_EQ(first.records.size(), 2U);
    EXPECT_EQ(last.records.at(0).key.name, bytes);
    EXPECT_EQ(last.cursor, "");
    EXPECT_EQ(scan(table, {.begin = "a2", .end = "b", .reverse = true}), (Names{bytes, "a2"}));
    EXPECT_EQ(client.scan(table, {.prefix = "b", .keys_only = true})->records.at(0).value, "");
    EXPECT_GT(client.remove(table, bytes).value(), version);
    EXPECT_EQ(code(client.get(table, bytes)), ErrorCode::not_found);
  }
}

TEST_F(Api, updates_conditionally) {
  const auto first = client.cas("orders", {"cas", "1"}, Expect::absent()).value();
  EXPECT_EQ(code(client.cas("orders", {"cas", "2"}, Expect::absent())), ErrorCode::condition_failed);
  client.cas("orders", {"cas", "2"}, Expect::version(first)).value();
  EXPECT_EQ(code(client.cas("orders", {"cas", "3"}, Expect::version(first))), ErrorCode::condition_failed);
  EXPECT_EQ(client.append("orders", "cas", "0").value(), 2);
  EXPECT_EQ(client.increment("orders", "cas", -5).value(), 15);
  client.cas("orders", {"cas", std::nullopt}, Expect::value("15")).value();
  EXPECT_THROW(client.get("orders", "cas").value(), Exception);
}

TEST_F(Api, changes_values_and_expiry_times_separately) {
  EXPECT_EQ(code(client.touch("orders", "ttl", {.ttl = 1h})), ErrorCode::not_found);
  EXPECT_EQ(code(client.cas("orders", {"ttl", "1"}, Expect::present())), ErrorCode::condition_failed);
  EXPECT_EQ(code(client.put_keep_ttl("orders", "ttl", "1", Expect::present())), ErrorCode::condition_failed);
  const auto created = client.put_keep_ttl("orders", "ttl", "1", {}, {.ttl = 1h}).value();
  ASSERT_TRUE(created.expires);
  EXPECT_EQ(client.put_keep_ttl("orders", "ttl", "2", {}, {.ttl = 9h})->expires, created.expires);
  client.put("orders", "permanent", "1", {.ttl = 1h}).value();
  EXPECT_EQ(code(client.touch("orders", "permanent", {.ttl = 0s})), ErrorCode::invalid);
  EXPECT_FALSE(client.touch("orders", "permanent", {.ttl = kNeverExpires}).value().expires);
  client.remove("orders", "permanent").value();
  const auto counter = client.increment_counter("orders", "ttl", 5).value();
  EXPECT_EQ(counter.value, 7);
  EXPECT_EQ(counter.expires, created.expires);
  const auto touched = client.touch("orders", "ttl", {.ttl = 3h}).value();
  EXPECT_GT(touched.expires, *created.expires + 1h);
  const auto record = client.get("orders", "ttl").value();
  EXPECT_EQ(std::tie(record.value, record.version, record.expires), std::tuple("7", touched.version, touched.expires));
  client.cas("orders", {"ttl", "8"}, Expect::present()).value();
  EXPECT_FALSE(client.get("orders", "ttl")->expires);
  EXPECT_TRUE(client.remove_existing("orders", "ttl").value());
  EXPECT_FALSE(client.remove_existing("orders", "ttl").value());
  EXPECT_EQ(code(client.touch("pushed", "ttl", {.ttl = 1h})), ErrorCode::invalid);
}

TEST_F(Api, reads_counts_and_deletes_many_keys) {
  for (const char* table : {"orders", "pushed"}) {
    const auto versions = client.batch_versions(table, {{"m/2", "two"}, {"m/1", "one"}, {"m0", "other"}}).value();
    const auto records = client.get_many(table, {"m/2", "m/1", "m/none"}).value();
    EXPECT_EQ(records.at(0).value().version, versions.at(0));
    EXPECT_EQ(records.at(1).value().version, versions.at(1));
    EXPECT_EQ(records.at(1).value().value, "one");
    EXPECT_FALSE(records.at(2));
    EXPECT_EQ(client.remove_prefix(table, "m/", {.dry_run = true}).value(), 2U);
    EXPECT_EQ(client.count(table, {.prefix = "m"}).value(), 3U);
    EXPECT_EQ(code(client.remove_prefix(table, "")), ErrorCode::invalid);
    EXPECT_EQ(client.remove_prefix(table, "m/").value(), 2U);
    EXPECT_EQ(scan(table, {.prefix = "m"}), Names{"m0"});
  }
  Names tables;
  for (const auto& table : client.tables().value()) tables.push_back(table.name + " " + table.replication);
  EXPECT_EQ(tables, (Names{"ledger quorum", "orders quorum", "places quorum", "pushed push"}));
}

TEST_F(Api, runs_transactions_across_tables) {
  const Key far{"txn", {900, 900}};
  const auto version = client.put("orders", "txn", "10").value();
  const std::vector<TxnOp> ops{TxnOp::put("places", far, "here", 1h),
                               TxnOp::check("orders", "txn", Expect::version(version)),
                               TxnOp::increment("orders", "txn", -3)};
  EXPECT_TRUE(client.txn(ops)->committed);
  const auto again = client.txn(ops).value();
  EXPECT_FALSE(again.committed);
  EXPECT_EQ(again.failed, 1U);
  EXPECT_EQ(again.current.value().value, "7");
  const auto read = client.txn({TxnOp::get("places", far), TxnOp::get("ledger", "none")}).value();
  EXPECT_EQ(read.records.at(0).value().key.point, far.point);
  EXPECT_TRUE(read.records.at(0).value().expires);
  EXPECT_FALSE(read.records.at(1));
  EXPECT_TRUE(client.txn({TxnOp::remove("places", far), TxnOp::remove("orders", "txn")})->committed);
  EXPECT_EQ(code(client.txn({TxnOp::get("pushed", "k")})), ErrorCode::invalid);
  EXPECT_EQ(code(client.txn({TxnOp::get("places", "k")})), ErrorCode::invalid);
  EXPECT_EQ(code(client.txn({TxnOp::get("missing", "k")})), ErrorCode::no_such_table);
}

TEST_F(Api, one_writer_does_not_starve_a_large_transaction) {
  std::vector<std::vector<Key>> batches(3);
  for (size_t i = 0; i < 12000; ++i) batches[i / 4000].emplace_back("many/" + std::to_string(i));
  const std::jthread writer([&](const std::stop_token& stop) {
    for (; !stop.stop_requested(); std::this_thread::sleep_for(10ms))
      EXPECT_TRUE(client.increment("ledger", "many/11000"));
  });
  for (const std::string ending : {"slow write", "check", "failed check", "read"}) {
    int runs = 0;
    const auto body = [&](Transaction& txn) -> Status {
      for (const auto& keys : batches) txn.get_many("ledger", keys).value();
      if (++runs == 1) client.increment("ledger", "many/11000").value();
      if (runs > 1 && ending == "slow write") std::this_thread::sleep_for(5s);  // longer than a reservation
      if (ending.ends_with("check"))
        txn.check(TxnOp::check("ledger", ending == "check" ? "many/none" : "many/result", Expect::absent()));
      if (ending != "read") txn.put("ledger", "many/result", ending);
      return std::monostate();
    };
    const auto expected = ending == "failed check" ? std::optional(ErrorCode::condition_failed) : std::nullopt;
    EXPECT_EQ(code(client.transact(body)), expected) << ending;
    EXPECT_GE(runs, 2) << ending;
  }
  EXPECT_EQ(client.get("ledger", "many/result")->value, "check");
}

TEST_F(Api, a_transaction_reads_its_own_writes) {
  client.put("ledger", "own/n", "5").value();
  client.put("ledger", "own/gone", "x").value();
  const auto body = [&](Transaction& txn) -> Status {
    txn.increment("ledger", "own/n", 2);
    txn.append("ledger", "own/n", "0");
    txn.put("ledger", "own/new", "a");
    txn.append("ledger", "own/new", "b");
    txn.remove("ledger", "own/gone");
    const auto records = txn.get_many("ledger", {"own/n", "own/new", "own/gone"}).value();
    EXPECT_EQ(records.at(0).value().value, "70");
    EXPECT_EQ(records.at(1).value().value, "ab");
    EXPECT_FALSE(records.at(2));
    EXPECT_EQ(client.get("ledger", "own/n")->value, "5");
    return std::monostate();
  };
  client.transact(body).value();
  EXPECT_EQ(client.get("ledger", "own/n")->value, "70");
  EXPECT_EQ(client.get("ledger", "own/new")->value, "ab");
  EXPECT_EQ(code(client.get("ledger", "own/gone")), ErrorCode::not_found);
}

TEST_F(Api, a_transaction_deletes_a_range_and_reads_a_snapshot) {
  client.batch("orders", {{"wiped/1", "old"}, {"wiped/2", "old"}}).value();
  int runs = 0;
  const auto body = [&](Transaction& txn) -> Status {
    ++runs;
    EXPECT_FALSE(txn.snapshot().get("orders", "wiped-by").value());
    client.put("orders", "wiped-by", "another").value();
    txn.remove_range("orders", {.prefix = "wiped/"});
    txn.append("orders", "wiped/2", "new");
    EXPECT_EQ(txn.snapshot().scan("orders", {.prefix = "wiped/"})->records.size(), 1U);
    EXPECT_EQ(txn.snapshot().get_many("orders", {"wiped/2"})->at(0)->value, "new");
    return std::monostate();
  };
  client.transact(body).value();
  EXPECT_EQ(runs, 1);
  EXPECT_EQ(scan("orders", {.prefix = "wiped/"}), Names{"wiped/2"});
}

TEST_F(Api, a_failed_transaction_identifies_its_check) {
  const auto failed = client.transact([](Transaction& txn) -> Status {
    txn.check(TxnOp::check("orders", "unchecked", Expect::absent()));
    txn.check(TxnOp::check("ledger", "unchecked", Expect::present()));
    return std::monostate();
  });
  ASSERT_EQ(code(failed), ErrorCode::condition_failed);
  EXPECT_EQ(failed.error().check, 1U);
}

TEST_F(Api, a_consumer_retries_an_outage_and_resets_after_lost_history) {
  int outages = 0, resets = 0;
  const auto apply = [&](Transaction& txn, const std::vector<Event>& events) -> Status {
    txn.increment("ledger", "consumed", static_cast<int64_t>(events.size()));
    return outages == 0 ? Status(Error{ErrorCode::unavailable, "an outage"}) : Status(std::monostate());
  };
  ConsumeOptions how{.initial = true, .until_synced = true, .on_retry = [&](const Error&) { ++outages; }};
  const auto catch_up = [&] { return code(client.consume("fed", {"ledger", "checkpoint"}, apply, how)); };
  client.create_table("fed").value();
  client.batch("fed", {{"a", ""}, {"b", ""}}).value();
  EXPECT_EQ(catch_up(), std::nullopt);
  EXPECT_EQ(catch_up(), std::nullopt);
  EXPECT_EQ(client.get("ledger", "consumed")->value, "2");
  EXPECT_EQ(outages, 1);
  EXPECT_EQ(code(client.get("ledger", "checkpoint")), ErrorCode::not_found);
  EXPECT_EQ(code(client.get("ledger", Client::checkpoint_key("checkpoint"))), std::nullopt);

  client.drop_table("fed").value();
  client.create_table("fed").value();
  client.put("fed", "c", "").value();
  EXPECT_EQ(catch_up(), ErrorCode::expired);
  how.on_reset = [&](Transaction& txn) -> Status {
    ++resets;
    txn.remove("ledger", "consumed");
    return std::monostate();
  };
  EXPECT_EQ(catch_up(), std::nullopt);
  EXPECT_EQ(client.get("ledger", "consumed")->value, "1");
  EXPECT_EQ(resets, 1);

  how.until_synced = false;
  how.stop = [asked = 0]() mutable { return ++asked == 3; };
  EXPECT_EQ(catch_up(), std::nullopt);
  client.drop_table("fed").value();
}

TEST_F(Api, a_nested_body_that_fails_is_undone) {
  client.put("ledger", "nested/cash", "100").value();
  const auto withdraw = [](Transaction& txn) -> Status {
    txn.check(TxnOp::check_number("ledger", "nested/cash", 80));
    txn.increment("ledger", "nested/cash", -80);
    return std::monostate();
  };
  const auto fails = [&](Transaction& txn) -> Status {
    txn.transact(withdraw).value();
    return Error{ErrorCode::not_found, "no payee"};
  };
  const auto throws = [&](Transaction& txn) -> Status { return fails(txn).value(); };
  const auto twice = [&](Transaction& txn) {
    withdraw(txn).value();
    return withdraw(txn);
  };
  EXPECT_EQ(code(client.transact(twice)), ErrorCode::condition_failed);
  const auto once = [&](Transaction& txn) {
    EXPECT_EQ(code(txn.transact(fails)), ErrorCode::not_found);
    EXPECT_THROW((void)txn.transact(throws), Exception);
    return txn.transact(withdraw);
  };
  EXPECT_TRUE(client.transact(once));
  EXPECT_EQ(client.get("ledger", "nested/cash")->value, "20");
}

TEST_F(Api, a_write_past_a_limit_throws_and_prevents_the_commit) {
  const auto body = [](Transaction& txn) -> Status {
    txn.put("ledger", "limit/small", "v");
    EXPECT_THROW(txn.put("ledger", "limit/large", std::string(size_t{2} << 20, 'x')), Exception);
    return std::monostate();
  };
  EXPECT_EQ(code(client.transact(body)), ErrorCode::too_large);
  EXPECT_EQ(code(client.get("ledger", "limit/small")), ErrorCode::not_found);
}

TEST_F(Api, a_transaction_refuses_the_cursor_of_another_scan) {
  const auto body = [](Transaction& txn) -> Status {
    for (const char* key : {"bound/a1", "bound/a2"}) txn.put("orders", key, "v");
    const auto cursor = txn.scan("orders", {.prefix = "bound/a", .limit = 1})->cursor;
    EXPECT_EQ(txn.scan("orders", {.prefix = "bound/a", .cursor = cursor})->records.size(), 1U);
    EXPECT_EQ(code(txn.scan("orders", {.prefix = "bound/b", .cursor = cursor})), ErrorCode::invalid);
    return std::monostate();
  };
  EXPECT_EQ(code(client.transact(body)), ErrorCode::invalid);
}

TEST_F(Api, no_outcome_of_a_transaction_rests_on_inconsistent_reads) {
  const auto set_both = [&](const std::string& value) {
    EXPECT_TRUE(client.txn({TxnOp::put("ledger", "pair/a", value), TxnOp::put("ledger", "pair/b", value)})->committed);
  };
  for (const std::string ending : {"write", "read", "error", "throw"}) {
    set_both("old");
    Names seen;
    const auto body = [&](Transaction& txn) -> Status {
      const auto first = txn.get("ledger", "pair/a").value().value().value;
      if (seen.empty()) set_both("new");
      seen.push_back(first + " " + txn.get("ledger", "pair/b").value().value().value);
      if (ending != "read") txn.append("ledger", "pair/" + ending, seen.back());
      if (ending == "throw") throw std::logic_error(seen.back());
      return ending == "error" ? Status(Error{ErrorCode::condition_failed, seen.back()}) : Status(std::monostate());
    };
    if (ending == "throw")
      EXPECT_THROW((void)client.transact(body), std::logic_error);
    else if (ending == "error")
      EXPECT_EQ(client.transact(body).error().message, "new new");
    else
      EXPECT_TRUE(client.transact(body));
    EXPECT_EQ(seen, (Names{"old new", "new new"})) << ending;
  }
  EXPECT_EQ(client.get("ledger", "pair/write")->value, "new new");
  EXPECT_EQ(client.count("ledger", {.prefix = "pair/"}).value(), 3U);
}

TEST_F(Api, a_transaction_ends_after_a_failed_read_or_at_its_timeout) {
  const auto ignores_error = [](Transaction& txn) -> Status {
    (void)txn.get("missing", "k");
    txn.put("ledger", "never", "v");
    return std::monostate();
  };
  EXPECT_EQ(code(client.transact(ignores_error)), ErrorCode::no_such_table);
  const auto always_conflicts = [&](Transaction& txn) -> Status {
    txn.put("ledger", "never", txn.get("ledger", "busy").value() ? "found" : "absent");
    client.increment("ledger", "busy").value();
    return std::monostate();
  };
  EXPECT_FALSE(client.transact(always_conflicts, {.timeout = 1s}));
  EXPECT_EQ(code(client.get("ledger", "never")), ErrorCode::not_found);
}

TEST_F(Api, concurrent_transactions_lose_no_update) {
  const auto add_one = [](Transaction& txn) -> Status {
    for (const char* table : {"ledger", "orders"}) {
      const auto record = txn.get(table, "shared").value();
      txn.put(table, "shared", std::to_string((record ? std::stoi(record->value) : 0) + 1));
    }
    return std::monostate();
  };
  std::vector<std::jthread> threads(4);
  for (auto& thread : threads)
    thread = std::jthread([&] {
      for (int i = 0; i < 5; ++i) EXPECT_TRUE(client.transact(add_one));
    });
  threads.clear();
  EXPECT_EQ(client.get("ledger", "shared")->value, "20");
  EXPECT_EQ(client.get("orders", "shared")->value, "20");
}

TEST_F(Api, execute_compares_numbers_and_returns_results) {
  client.put("ledger", "stock", "10").value();
  const TxnRequest sale{.ops = {TxnOp::check_number("ledger", "stock", 7), TxnOp::head("ledger", "stock", 1),
                                TxnOp::increment("ledger", "stock", -7)}};
  const auto sold = client.execute(sale).value();
  EXPECT_EQ(sold.results.at(0), 3);
  EXPECT_EQ(sold.records.at(0).value().value, "1");
  EXPECT_EQ(sold.lengths.at(0), 2U);
  EXPECT_EQ(client.execute(sale)->current.value().value, "3");
  EXPECT_EQ(code(client.txn(sale.ops)), ErrorCode::invalid);

  // Each of the two partitions may still move to its preferred leader, which invalidates stamps.
  TxnRequest insert;
  bool committed = false;
  for (int runs = 0; runs < 3 && !committed; ++runs) {
    const auto read = client.execute({.scans = {{"ledger", {.prefix = "stock"}}}, .stamp = true}).value();
    EXPECT_EQ(read.scans.at(0).records.size(), 1U);
    insert.ops = {TxnOp::put("ledger", "stock2", "1"), TxnOp::unchanged(read.stamp)};
    committed = client.execute(insert)->committed;
  }
  EXPECT_TRUE(committed);
  EXPECT_EQ(client.execute(insert)->failed, 1U);
}

TEST_F(Api, a_scan_in_a_transaction_shows_what_it_commits) {
  for (const std::string table : {"orders", "ledger", "places"}) {
    const bool spatial = table == "places";
    const auto key = [&](int i) {
      return Key("merge/" + std::to_string(i), spatial ? Point{700.0 + i, 700} : Point{});
    };
    const auto range = spatial ? ScanOptions{.box = Box{{700, 700}, {709, 700}}} : ScanOptions{.prefix = "merge/"};
    for (const int i : {1, 2, 3, 5, 7}) client.put(table, key(i), "10").value();
    Names forward, backward;
    const auto body = [&](Transaction& txn) -> Status {
      for (const int i : {1, 2}) txn.remove(table, key(i));
      for (const int i : {4, 5, 8}) txn.increment(table, key(i));
      txn.put(table, {"merge", key(20).point}, "outside");
      EXPECT_EQ(txn.head(table, key(5), 1).value().value().length, 2U);
      EXPECT_EQ(txn.head(table, key(7), 1).value().value().value, "1");
      int sum = 0;
      for (const auto& record : txn.scan(table, range).value().records) sum += std::stoi(record.value);
      EXPECT_EQ(sum, 33);
      for (auto* names : {&forward, &backward}) {
        auto what = range;
        what.limit = 2;
        what.keys_only = names == &backward;
        what.reverse = what.keys_only && table != "ledger";  // a hash table has no order
        names->clear();
        do {
          const auto page = txn.scan(table, what).value();
          for (const auto& record : page.records) names->push_back(record.key.name);
          what.cursor = page.cursor;
        } while (!what.cursor.empty());
      }
      return std::monostate();
    };
    client.transact(body).value();
    EXPECT_EQ(forward, scan(table, range)) << table;
    EXPECT_EQ(forward, table == "ledger" ? backward : Names(backward.rbegin(), backward.rend())) << table;
  }
}

TEST_F(Api, an_insert_into_a_scanned_range_is_a_conflict) {
  bool first = true;
  const auto body = [&](Transaction& txn) -> Status {
    if (txn.scan("ledger", {.prefix = "room/"})->records.empty()) txn.put("ledger", "room/ann", "");
    if (std::exchange(first, false)) client.put("ledger", "room/bob", "").value();
    return std::monostate();
  };
  client.transact(body).value();
  EXPECT_EQ(scan("ledger", {.prefix = "room/"}), Names{"room/bob"});
}

TEST_F(Api, the_check_of_a_lock_survives_renewals_but_not_a_new_holder) {
  auto lock = client.lock("orders", "guard", {.ttl = 10s}).value();
  const auto body = [&](Transaction& txn) -> Status {
    txn.check(lock.check());
    txn.increment("ledger", "guarded");
    return std::monostate();
  };
  while (client.get("orders", "guard")->version == lock.token()) std::this_thread::sleep_for(50ms);
  EXPECT_TRUE(client.transact(body));
  client.remove("orders", "guard").value();
  const auto next = client.lock("orders", "guard").value();
  EXPECT_EQ(code(client.transact(body)), ErrorCode::condition_failed);
  EXPECT_EQ(client.get("ledger", "guarded")->value, "1");
}

TEST_F(Api, a_consistent_scan_reads_one_instant) {
  for (const std::string table : {"ledger", "orders"}) {
    std::vector<TxnOp> all;
    for (const char name : std::string("abcdefghijkl"))
      all.push_back(TxnOp::increment(table, std::string("instant/") + name));
    ScanOptions what{.prefix = "instant/", .limit = 2, .reverse = table == "orders", .consistent = true};
    Names values;
    do {
      EXPECT_TRUE(client.txn(all)->committed);
      const auto page = client.scan(table, what).value();
      for (const auto& record : page.records) values.push_back(record.value);
      what.cursor = page.cursor;
    } while (!what.cursor.empty());
    EXPECT_EQ(values, Names(all.size(), "1")) << table;
  }
}

TEST_F(Api, rejects_bad_arguments) {
  EXPECT_EQ(code(Client::connect({})), ErrorCode::invalid);
  EXPECT_EQ(code(Client::connect({.endpoints = {std::filesystem::absolute("none")}})), ErrorCode::unavailable);
  EXPECT_EQ(code(client.get("missing", "k")), ErrorCode::no_such_table);
  EXPECT_EQ(code(client.watch("missing").next(60s)), ErrorCode::no_such_table);
  EXPECT_EQ(code(client.put("orders", "", "v")), ErrorCode::invalid);
  EXPECT_EQ(code(client.put("orders", "k", std::string(2 << 20, 'x'))), ErrorCode::too_large);
  EXPECT_EQ(code(client.put("orders", "k", "v", {.ttl = -1s})), ErrorCode::invalid);
  EXPECT_EQ(code(client.put("orders", "k", "v", {.ttl = 0s})), ErrorCode::invalid);
  EXPECT_EQ(code(client.put("orders", "k", "v", {.ttl = kNeverExpires - 1ms})), ErrorCode::invalid);
  EXPECT_EQ(code(client.batch("orders", {})), ErrorCode::invalid);
  EXPECT_EQ(code(client.cas("orders", {"k", "v"}, Expect::version("12"))), ErrorCode::invalid);
  EXPECT_EQ(code(client.scan("pushed", {.consistent = true})), ErrorCode::invalid);
  EXPECT_EQ(code(client.increment("pushed", "k")), ErrorCode::invalid);
  EXPECT_EQ(code(client.get("pushed", "k", {.level = Level::linearizable})), ErrorCode::invalid);
}

TEST_F(Api, finds_points_in_a_box) {
  client.put("places", {"berlin", {13.4, 52.52}}, "de").value();
  client.put("places", {"lima", {-77.03, -12.05}}, "pe").value();
  EXPECT_EQ(client.get("places", {"lima", {-77.03, -12.05}})->value, "pe");
  EXPECT_EQ(scan("places", {.box = Box{{5, 47}, {13.4, INFINITY}}}), Names{"berlin"});
  EXPECT_EQ(client.scan("places")->records.at(0).key.point, (Point{-77.03, -12.05}));
  EXPECT_EQ(code(client.put("places", "nowhere", "")), ErrorCode::invalid);
  EXPECT_EQ(code(client.put("places", {"k", {NAN, 0}}, "")), ErrorCode::invalid);
  EXPECT_EQ(code(client.put("orders", {"k", {1, 2}}, "")), ErrorCode::invalid);
  EXPECT_EQ(code(client.scan("places", {.box = Box{{1, 1}, {0, 0}}})), ErrorCode::invalid);
  EXPECT_EQ(code(client.scan("places", {.box = Box{{1, 1}, {2}}})), ErrorCode::invalid);
}

TEST_F(Api, watches_resume_and_show_expiry) {
  client.put("orders", "w/old", "1", {.ttl = 1h}).value();
  EXPECT_GT(client.get("orders", "w/old")->expires, std::chrono::system_clock::now() + 30min);
  auto watch = client.watch("orders", {.prefix = "w/", .initial = true});
  const auto initial = next_events(watch, 1);
  EXPECT_EQ(initial.events.at(0).record.key.name, "w/old");
  client.remove("orders", "w/old").value();
  client.put("orders", "w/brief", "2", {.ttl = 1ms}).value();
  watch = client.watch("orders", {.prefix = "w/", .from = initial.cursor});
  const auto events = next_events(watch, 3).events;
  EXPECT_EQ(events.at(0).type, Event::Type::remove);
  EXPECT_EQ(events.at(1).record.value, "2");
  EXPECT_EQ(events.at(2).type, Event::Type::expire);
}

TEST_F(Api, a_watch_refuses_an_empty_cursor) {
  const std::string truncated;
  EXPECT_EQ(code(client.watch("orders", {.from = truncated}).next(1min)), ErrorCode::invalid);
  EXPECT_EQ(code(client.watch("orders", {.from = "", .initial = true}).next(1min)), ErrorCode::invalid);
  EXPECT_TRUE(client.watch("orders", {.from = {}}).next(1min).value().synced);
}

TEST_F(Api, encoded_redis_strings_are_refused) {
  shell(
      "zkctl table create redis --replication quorum --keyspace hash --buckets 1 --replicas 1 --option redis_format=4");
  auto watch = client.watch("redis", {});
  next_events(watch, 0);
  // The record of a string that starts with the reserved prefix.
  shell(R"(echo '{"key": "k", "value_b64": "//5SRVNQc//+UkVTUA=="}' | partc load redis - --format jsonl)");
  EXPECT_EQ(code(client.get("redis", "k")), ErrorCode::invalid);
  EXPECT_EQ(code(client.append("redis", "k", "x")), ErrorCode::invalid);
  EXPECT_EQ(code(client.scan("redis", {})), ErrorCode::invalid);
  client.put("redis", "k", "plain").value();
  ASSERT_EQ(code(watch.next(60s)), ErrorCode::invalid);
  EXPECT_EQ(next_events(watch, 1).events.at(0).record.value, "plain");
  shell("zkctl table drop redis --accept-loss");
}

TEST_F(Api, destruction_finishes_requests_and_cancels_watches) {
  std::optional other(Client::connect(options()).value());
  auto watch = other->watch("orders", {.prefix = "quiet"});
  next_events(watch, 0);
  std::optional<ErrorCode> watched;
  watch.next_async(1h, [&](const auto& result) { watched = code(result); });
  EXPECT_EQ(code(watch.next(1h)), ErrorCode::invalid);
  std::set<int64_t> values;
  for (int i = 0; i < 200; ++i)
    other->increment_async("orders", "n", 1, {}, [&](const auto& result) { values.insert(result.value()); });
  other.reset();
  EXPECT_EQ(values.size(), 200U);
  EXPECT_EQ(watched, ErrorCode::cancelled);
  EXPECT_EQ(code(watch.next(1h)), ErrorCode::cancelled);
}

TEST_F(Api, a_lock_excludes_others_until_it_is_released) {
  auto first = client.lock("orders", "lock", {.owner = "first"}).value();
  EXPECT_TRUE(first.held());
  const auto refused = client.lock("orders", "lock", {.wait = 0s});
  ASSERT_EQ(code(refused), ErrorCode::condition_failed);
  EXPECT_NE(refused.error().message.find("first"), std::string::npos);
  auto waiter = std::async([&] { return client.lock("orders", "lock").value().token(); });
  EXPECT_TRUE(first.release());
  EXPECT_FALSE(first.held());
  EXPECT_EQ(code(first.release()), ErrorCode::condition_failed);
  EXPECT_GT(waiter.get(), first.token());
  EXPECT_TRUE(client.lock("orders", "lock", {.wait = 10s}));
  EXPECT_EQ(code(client.lock("pushed", "lock")), ErrorCode::invalid);
  EXPECT_EQ(code(client.lock("orders", "lock", {.ttl = 0s})), ErrorCode::invalid);
}

TEST_F(Api, a_lock_reports_its_loss) {
  std::promise<ErrorCode> lost;
  auto lock = client.lock("orders", "lost", {.ttl = 6s, .on_lost = [&](const Error& e) { lost.set_value(e.code); }});
  client.remove("orders", "lost").value();
  EXPECT_EQ(lost.get_future().get(), ErrorCode::condition_failed);
  EXPECT_FALSE(lock->held());
  EXPECT_EQ(code(lock->release()), ErrorCode::condition_failed);
}

TEST_F(Api, destruction_releases_locks_and_cancels_waiters) {
  std::optional other(Client::connect(options()).value());
  const auto lock = other->lock("orders", "closing", {.ttl = 1h}).value();
  std::optional<ErrorCode> waited;
  other->lock_async("orders", "closing", {}, [&](const auto& result) { waited = code(result); });
  other.reset();
  EXPECT_EQ(waited, ErrorCode::cancelled);
  EXPECT_FALSE(lock.held());
  EXPECT_EQ(code(client.get("orders", "closing")), ErrorCode::not_found);
}

TEST_F(Api, limits_pending_requests) {
  auto limited = options();
  limited.max_pending = 1;
  client = Client::connect(limited).value();
  auto watch = client.watch("orders", {.prefix = "quiet"});
  next_events(watch, 0);
  watch.next_async(1h, nullptr);
  EXPECT_EQ(code(client.get("orders", "quiet")), ErrorCode::not_found) << "a watch does not count";
  const auto held = client.lock("orders", "pending").value();
  client.lock_async("orders", "pending", {}, [](const auto&) {});
  EXPECT_EQ(code(client.get("orders", "k")), ErrorCode::overloaded);
}

TEST_F(Api, a_watch_reports_the_write_that_follows_its_opening) {
  for (int round = 0; round < 10; ++round) {
    const auto name = "opened/" + std::to_string(round);
    client.put("orders", "opened", "caches the map").value();
    auto watch = client.watch("orders", {.prefix = name});
    client.put("orders", name, "v").value();
    ASSERT_EQ(next_events(watch, 1).events.size(), 1U);
  }
}

TEST_F(Api, a_callback_cannot_block_but_may_destroy_its_client) {
  std::optional other(Client::connect(options()).value());
  std::promise<void> submitted;
  const auto nested = std::make_shared<std::promise<std::optional<ErrorCode>>>();
  other->get_async("orders", "k", {}, [&, nested](const auto&) {
    submitted.get_future().wait();
    const auto result = code(other->get("orders", "k"));
    other.reset();
    nested->set_value(result);
  });
  submitted.set_value();
  EXPECT_EQ(nested->get_future().get(), ErrorCode::invalid);
}

TEST_F(Cluster, follows_a_table_that_is_recreated) {
  shell("zkctl table create again --replication quorum && splitter split again 1 --at m");
  client.put("again", "k", "old").value();
  shell("zkctl table drop again --accept-loss && zkctl table create again --replication push");
  for (int i = 0; i < 1000 && code(client.get("again", "k")) == ErrorCode::invalid; ++i)
    std::this_thread::sleep_for(20ms);
  EXPECT_EQ(code(client.get("again", "k")), ErrorCode::not_found);
  shell("zkctl table drop again --accept-loss && zkctl table create again --replication quorum --keyspace space:1");
  client.put("again", {"k", {1}}, "new").value();
  EXPECT_EQ(client.get("again", {"k", {1}})->value, "new");
  shell("zkctl table drop again --accept-loss && zkctl table create again --replication quorum");
  EXPECT_EQ(code(client.put("again", {"k", {1}}, "stale")), ErrorCode::invalid);
  EXPECT_EQ(client.count("again").value(), 0U);
}

TEST_F(Cluster, a_scan_never_decodes_keys_by_the_map_of_a_dropped_table) {
  shell("zkctl table create redone --replication quorum");
  client.put("redone", "k", "old").value();
  shell("zkctl table drop redone --accept-loss && zkctl table create redone --replication quorum --keyspace space:1");
  shell("partc put redone k new --point 7");
  auto page = client.scan("redone");
  if (code(page) == ErrorCode::invalid) page = client.scan("redone");
  EXPECT_EQ(page.value().records.at(0).key.name, "k");
  EXPECT_EQ(page->records.at(0).key.point, Point{7});
}

TEST_F(Api, an_unfinished_consistent_scan_can_be_ended) {
  for (const char* key : {"open/1", "open/2", "open/3"}) client.put("orders", key, "v").value();
  ScanOptions what{.prefix = "open/", .limit = 1, .consistent = true};
  const auto first_page = [what](Client& reader) { return reader.scan("orders", what).value().cursor; };
  what.cursor = first_page(client);
  EXPECT_TRUE(client.end_scan("orders", what.cursor));
  EXPECT_EQ(code(client.scan("orders", what)), ErrorCode::expired);
  {
    auto closing = Client::connect(options()).value();
    what.cursor = first_page(closing);
  }
  EXPECT_EQ(code(client.scan("orders", what)), ErrorCode::expired);
}

TEST_F(Cluster, threads_count_exactly_across_a_split_and_the_loss_of_the_endpoint) {
  std::atomic<int64_t> counted = 0;
  std::vector<std::jthread> threads(4);
  for (auto& thread : threads)
    thread = std::jthread([&](const std::stop_token& stop) {
      for (; !stop.stop_requested(); ++counted) client.increment("orders", "total").value();
    });
  shell("splitter split orders 1 --at s && cantle-local kill p1");
  client.put("pushed", "first-use", "after the endpoint died").value();
  threads.clear();
  EXPECT_EQ(client.increment("orders", "total").value(), counted + 1);
}

TEST_F(Secure, has_the_rights_of_its_token) {
  client.put("orders", "k", "v").value();
  EXPECT_EQ(code(client.get("secret", "k")), ErrorCode::denied);
  auto wrong = options();
  wrong.token = "wrong";
  EXPECT_EQ(code(Client::connect(wrong)), ErrorCode::denied);
}

TEST_F(Secure, needs_tls_and_reloads_its_files) {
  auto changed = options();
  changed.tls = {};
  EXPECT_FALSE(Client::connect(changed));
  changed.tls = options().tls;
  std::filesystem::copy(changed.tls.ca, "ca-copy.pem");
  changed.tls.ca = "ca-copy.pem";
  client = Client::connect(changed).value();
  EXPECT_TRUE(client.reload_tls());
  std::filesystem::remove("ca-copy.pem");
  EXPECT_EQ(code(client.reload_tls()), ErrorCode::invalid);
  EXPECT_TRUE(client.put("orders", "k", "v"));
}

template <class T>
void expect_invalid(const Result<T>& result, const Names& phrases) {
  ASSERT_EQ(code(result), ErrorCode::invalid);
  for (const auto& phrase : phrases)
    EXPECT_NE(result.error().message.find(phrase), std::string::npos) << result.error().message;
}

TEST_F(Api, a_push_table_says_how_to_create_a_quorum_table) {
  const Names hint{"zkctl table create --replication quorum"};
  expect_invalid(client.increment("pushed", "k"), hint);
  expect_invalid(client.txn({TxnOp::get("pushed", "k")}), hint);
  expect_invalid(client.lock("pushed", "k"), hint);
}

struct Tables : Api {
  // "REPLICATION KEYSPACE", or empty if the table is not listed.
  static std::string kind(Client& of, const std::string& name) {
    for (const auto& table : of.tables().value())
      if (table.name == name) return table.replication + " " + table.keyspace;
    return "";
  }
};

TEST_F(Tables, create_applies_the_options_and_accepts_an_existing_table) {
  client.create_table("made", {.keyspace = "hash", .replicas = 1, .buckets = 2, .options = {"ttl=1h"}}).value();
  client.put("made", "k", "v").value();
  EXPECT_EQ(kind(client, "made"), "quorum hash");
  shell("zkctl table show made --json | jq -e '.replicas == 1 and (.partitions | length) == 2' >/dev/null");
  EXPECT_EQ(code(client.create_table("made")), std::nullopt);
  EXPECT_EQ(code(client.create_table("made", {.keyspace = "hash", .replication = "quorum"})), std::nullopt);
  EXPECT_EQ(code(client.create_table("made", {.keyspace = "range"})), ErrorCode::condition_failed);
  EXPECT_EQ(code(client.create_table("made", {.replication = "push"})), ErrorCode::condition_failed);
  EXPECT_TRUE(client.get("made", "k")->expires);

  const Names same{"ttl=60m", "split_bytes=1024M", "tombstone_grace=1d", "pipeline=chain"};
  EXPECT_EQ(code(client.create_table("made", {.replicas = 1, .options = same})), std::nullopt);
  EXPECT_EQ(code(client.create_table("made", {.replicas = 3})), ErrorCode::condition_failed);
  expect_invalid(client.create_table("made", {.options = {"colour=red"}}), {"colour"});
  const auto other = client.create_table("made", {.options = {"pipeline=chain", "ttl=30d"}});
  ASSERT_EQ(code(other), ErrorCode::condition_failed);
  EXPECT_NE(other.error().message.find("ttl=1h, not 30d"), std::string::npos) << other.error().message;
}

// The name is also a subcommand of zkctl.
TEST_F(Tables, a_dropped_name_can_be_reused_at_once) {
  for (const TableOptions& how : {TableOptions{.keyspace = "range", .replication = "quorum"},
                                  {.keyspace = "range", .replication = "push"},
                                  {.keyspace = "space:1", .replication = "quorum", .replicas = 1},
                                  {.keyspace = "hash", .replication = "quorum", .buckets = 2}}) {
    client.create_table("drop", how).value();
    EXPECT_EQ(kind(client, "drop"), how.replication + " " + how.keyspace);
    EXPECT_EQ(code(client.create_table("drop")), std::nullopt);
    const Key key("k", how.keyspace == "space:1" ? Point{1} : Point{});
    EXPECT_EQ(scan("drop", {}), Names{});
    EXPECT_EQ(code(client.get("drop", key)), ErrorCode::not_found);
    client.put("drop", key, "v").value();
    client.drop_table("drop").value();
    EXPECT_EQ(kind(client, "drop"), "");
    EXPECT_EQ(code(client.put("drop", key, "v")), ErrorCode::no_such_table);
  }
  EXPECT_EQ(code(client.drop_table("drop")), ErrorCode::no_such_table);
}

TEST_F(Tables, many_clients_can_create_the_same_table) {
  {
    std::vector<std::jthread> threads(12);
    for (auto& thread : threads)
      thread = std::jthread([] {
        auto own = Client::connect(options()).value();
        ASSERT_EQ(code(own.create_table("shared")), std::nullopt);
        EXPECT_EQ(kind(own, "shared"), "quorum range");
        EXPECT_EQ(code(own.increment("shared", "starts")), std::nullopt);
      });
  }
  EXPECT_EQ(client.get("shared", "starts")->value, "12");
}

TEST_F(Tables, bad_input_is_explained) {
  for (const std::string& name : Names{"", "Upper", "--help", std::string("a\0b", 3)}) {
    expect_invalid(client.create_table(name), {"table name"});
    expect_invalid(client.drop_table(name), {"table name"});
  }
  expect_invalid(client.create_table("bad", {.keyspace = "tree"}), {"tree", "space:N"});
  expect_invalid(client.create_table("bad", {.replication = "raft"}), {"raft", "quorum or push"});
  expect_invalid(client.create_table("bad", {.replicas = 2}), {"1, 3, 5 or 7"});
  expect_invalid(client.create_table("bad", {.replicas = 11}), {"at most 9"});
  expect_invalid(client.create_table("bad", {.buckets = 4}), {"keyspace hash"});
  expect_invalid(client.create_table("bad", {.keyspace = "hash", .buckets = 3}), {"power of two"});
  expect_invalid(client.create_table("bad", {.options = {"--dry-run"}}), {"NAME=VALUE"});
  expect_invalid(client.create_table("bad", {.options = Names(65, "ttl=1h")}), {"limit 64"});
  expect_invalid(client.create_table("bad", {.options = {"colour=red"}}), {"colour"});
  expect_invalid(client.create_table("bad", {.options = {"ttl=soon"}}), {"ttl", "soon"});
  const auto too_wide = client.create_table("bad", {.replicas = 5, .timeout = 2s});
  ASSERT_EQ(code(too_wide), ErrorCode::unavailable);
  EXPECT_NE(too_wide.error().message.find("5 servers are needed"), std::string::npos);
  EXPECT_EQ(kind(client, "bad"), "");
}

// The servers' zkctl is a wrapper from library.bats.
struct TableFaults : Tables {
  // The next zkctl that a server starts runs this shell code instead. "$@" is the real command, and $PPID the server.
  static void intercept(const std::string& code) { std::ofstream("intercept") << code << '\n'; }
  void TearDown() override {
    EXPECT_FALSE(std::filesystem::exists("intercept"));
    shell("cantle-local up >/dev/null");
  }
};

TEST_F(TableFaults, create_continues_on_another_server) {
  intercept("kill -KILL $PPID");
  client.create_table("before", {.replicas = 1}).value();
  client.put("before", "k", "v").value();
}

TEST_F(TableFaults, a_drop_succeeds_although_its_reply_is_lost) {
  client.create_table("lost").value();
  intercept(R"("$@" && kill -KILL $PPID)");
  EXPECT_EQ(code(client.drop_table("lost")), std::nullopt);
  EXPECT_EQ(kind(client, "lost"), "");
}

TEST_F(TableFaults, a_resent_drop_spares_a_recreated_table) {
  client.create_table("twice").value();
  intercept(R"("$@" && "$1" table create twice --replication push && kill -KILL $PPID)");
  EXPECT_EQ(code(client.drop_table("twice")), std::nullopt);
  EXPECT_EQ(kind(client, "twice"), "push range");
}

TEST_F(TableFaults, a_delayed_drop_spares_a_recreated_table) {
  client.create_table("late").value();
  intercept(R"("$1" table drop late --accept-loss && "$1" table create late --replication push && "$@")");
  EXPECT_EQ(code(client.drop_table("late")), ErrorCode::no_such_table);
  EXPECT_EQ(kind(client, "late"), "push range");
}

TEST_F(TableFaults, a_stuck_zkctl_is_killed_and_has_inherited_nothing) {
  intercept("echo $$ >pid; exec sleep 60");
  auto created = std::async([&] { return client.create_table("stuck", {.timeout = 3s}); });
  shell("timeout 3 sh -c 'until grep -qsx sleep /proc/$(cat pid 2>/dev/null)/comm; do sleep 0.02; done'");
  shell("timeout 1 sh -c 'until [ $(ls /proc/$(cat pid)/fd | wc -l) = 3 ]; do sleep 0.02; done'");
  shell("test $(grep -cE '^Sig(Blk|Ign):.*0{7}$' /proc/$(cat pid)/status) = 2");
  EXPECT_EQ(code(created.get()), ErrorCode::outcome_unknown);
  shell("timeout 10 sh -c 'while [ -e /proc/$(cat pid) ]; do sleep 0.02; done'");
}

// The token may write orders and planned, which does not exist. OPERATOR_TOKEN has only the operator role.
TEST_F(Secure, only_an_operator_creates_and_drops_tables) {
  EXPECT_EQ(code(client.create_table("orders")), std::nullopt);
  EXPECT_EQ(code(client.create_table("secret")), ErrorCode::denied);
  EXPECT_EQ(code(client.create_table("planned")), ErrorCode::denied);
  EXPECT_EQ(code(client.drop_table("orders")), ErrorCode::denied);
  auto as_operator = options();
  as_operator.token = setting("OPERATOR_TOKEN");
  auto admin = Client::connect(as_operator).value();
  admin.create_table("planned").value();
  client.create_table("planned").value();
  client.put("planned", "k", "v").value();
  admin.drop_table("planned").value();
}

// In these tests, the key "long" of the table resp holds an encoded string.
TEST_F(Redis, a_refusal_names_the_key_and_connect_stored) {
  const Names phrases{"key long", "Client::connect_stored()"};
  expect_invalid(client.get("resp", "long"), phrases);
  expect_invalid(client.get_many("resp", {"a", "long"}), phrases);
  expect_invalid(client.scan("resp", {.prefix = "long"}), phrases);
  expect_invalid(client.txn({TxnOp::get("resp", "a"), TxnOp::get("resp", "long")}), phrases);
  auto watch = client.watch("resp", {.prefix = "long", .initial = true});
  expect_invalid(watch.next(60s), phrases);
}

TEST_F(Redis, connect_stored_reads_records_but_cannot_damage_them) {
  auto stored = Client::connect_stored(options()).value();
  const auto record = stored.get("resp", "long")->value;
  EXPECT_TRUE(record.starts_with("\xFF\xFERESPS"));
  EXPECT_EQ(stored.get_many("resp", {"long"})->at(0)->value, record);
  EXPECT_EQ(stored.scan("resp", {.prefix = "long"})->records.at(0).value, record);
  auto watch = stored.watch("resp", {.prefix = "long", .initial = true});
  EXPECT_EQ(next_events(watch, 1).events.at(0).record.value, record);

  const Names marker{"marks encoded Redis values"};
  expect_invalid(stored.put("resp", "twin", record), marker);
  expect_invalid(stored.txn({TxnOp::put("resp", "twin", record)}), marker);

  // A changed encoded value is a conflict, not a refusal.
  int runs = 0;
  const auto status = stored.transact([&](Transaction& txn) -> Status {
    const auto read = txn.get("resp", "long").value();
    EXPECT_EQ(read->value, record);
    if (++runs == 1) client.touch("resp", "long", {.ttl = 1h}).value();
    txn.put("resp", "size", std::to_string(read->value.size()));
    return std::monostate();
  });
  EXPECT_EQ(code(status), std::nullopt);
  EXPECT_EQ(runs, 2);
}

}  // namespace
}  // namespace cantle
