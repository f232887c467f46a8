// Forced schedules for the reads that return one instant.
//
// The client reads table q1, which is split at "m" and starts with the keys "b" and "z".
#include "lib/client/scan/logic/instant_plan.h"
#include "test/sim/txn/instant_reader.h"
#include "test/sim/txn/txn_rules.h"

namespace cantle::sim {
namespace {

class SimInstantRules : public SimTxnRules {
 protected:
  using Started = std::shared_ptr<std::optional<base::Result<ReadRecords>>>;
  using Sent = std::map<std::string, size_t>;

  void SetUp() override {
    SimTxnRules::SetUp();
    ASSERT_TRUE(make_leader(1, 1, *world.hosts[2]));
    pass(1s);
    world.network.taps().sent = [this](const std::string& from, const std::string&, const std::any& request) {
      const auto& method = std::any_cast<const Rpc&>(request).method;
      if (from.starts_with("l1") && (method == "scan" || method == "txn" || method == "mark")) ++sent[method];
    };
    write_both("0");
    ASSERT_EQ(text_of(stream()), "b=0 z=0");  // finds the leaders
    sent.clear();
  }

  static model::TxnOp put(const std::string& key, const std::string& value) { return {Kind::put, "q1", key, value}; }
  // By another client, and without a lock left.
  void write(Ops ops) {
    ASSERT_TRUE(commits(std::move(ops)));
    pass(100ms);
  }
  void write_both(const std::string& value) { write({put("b", value), put("z", value)}); }
  // With one record in each reply, 24 records are a long read.
  model::ScanRequest make_long() {
    Ops ops;
    for (char last = 'a'; last < 'a' + 22; last++) ops.push_back(put(std::string{'c', last}, "0"));
    write(std::move(ops));
    auto request = range();
    request.bytes = 1;
    return request;
  }

  // Adds records from "c10000" on to the first partition, and returns its range.
  model::ScanRequest fill_first_partition(size_t count) {
    for (size_t first = 0; first < count; first += 500) {
      Ops ops;
      for (size_t n = first; n < first + 500; n++) ops.push_back(put("c" + std::to_string(10000 + n), "0"));
      write(std::move(ops));
    }
    return range("m");
  }

  static model::ScanRequest range(const std::string& end = "", uint32_t limit = 0) {
    auto request = client::prefix_range("q1", "");
    request.end = end;
    request.limit = limit;
    return request;
  }
  Started start(const std::function<void(const ReadRecordsDone&)>& read) {
    auto started = std::make_shared<Started::element_type>();
    library.process.after(
        {}, [read, started] { read([started](const base::Result<ReadRecords>& records) { *started = records; }); });
    return started;
  }
  Started stream(const model::ScanRequest& request = range(), size_t limit = 0) {
    return start([=, this](const auto& done) { read_stream(library.client(), request, limit, {}, done); });
  }
  uint64_t count(const model::ScanRequest& request) {
    const auto total = std::make_shared<std::optional<base::Result<uint64_t>>>();
    library.process.after({}, [=, this] {
      client::count_range(library.client(), request, {}, [total](const auto& result) { *total = result; });
    });
    world.wait([&] { return total->has_value(); }, 30s);
    return total->value_or(base::fail(base::Code::cancelled, "no answer")).value_or(UINT64_MAX);
  }
  Started get(const std::vector<std::string>& keys) {
    return start([=, this](const auto& done) {
      client::get_many(library.client(), "q1", keys, {}, values_as_records(keys, done));
    });
  }
  base::Result<ReadRecords> finish(const Started& started) {
    world.wait([&] { return started->has_value(); }, 30s);
    return started->value_or(base::fail(base::Code::cancelled, "no answer"));
  }
  std::string text_of(const Started& started) {
    const auto records = finish(started);
    if (!records) return to_string(records.error());
    std::string text;
    for (const auto& record : records->list)
      text.append(text.empty() ? "" : " ").append(record.first).append("=").append(record.second);
    return text;
  }
  model::ScanReply one_page(const PageReader& reader, const model::ScanRequest& request) {
    const auto page = std::make_shared<std::optional<base::Result<model::ScanReply>>>();
    library.process.after({}, [=] { reader(request, [page](const auto& reply) { *page = reply; }); });
    world.wait([&] { return page->has_value(); }, 30s);
    const auto result = page->value_or(base::fail(base::Code::cancelled, "no answer"));
    EXPECT_TRUE(result.has_value()) << to_string(result.error());
    return result.value_or(model::ScanReply{});
  }
  model::ScanReply page(const model::ScanRequest& request) {
    return one_page([this](const auto& next,
                           const auto& done) { client::scan_page(library.client(), world.map(1), next, {}, done); },
                    request);
  }

  std::vector<model::Lsn> log_ends() {
    std::vector<model::Lsn> ends;
    for (size_t table = 0; table < 2; table++)
      for (const auto& partition : world.map(table)->partitions)
        ends.push_back(world.leader(partition.id)->node->replica(partition.id)->log().end().lsn);
    return ends;
  }
  void hold_validation() {
    world.network.hold([](const std::any& request, bool is_answer) {
      const auto& rpc = std::any_cast<const Rpc&>(request);
      return !is_answer && rpc.method == "txn" &&
             model::is_range_check(wire::decode<model::TxnRequest>(rpc.params).value().ops.front());
    });
  }
  // The page waits for the lock of "b", but not for the later lock of "k". The write of "l" follows that of "k".
  Started stream_past_a_later_lock(size_t limit = 0) {
    hold_requests({"txn.resolve", "txn.status"});
    EXPECT_TRUE(commits(Ops{{Kind::put, "q0", "a", "1"}, put("b", "1")}));
    auto low = stream(range("m"), limit);
    pass(10ms);
    EXPECT_TRUE(commits(Ops{{Kind::put, "q0", "e", "1"}, put("k", "1")}));
    EXPECT_TRUE(commits(Ops{put("l", "1")}));
    world.network.hold([](const std::any& request, bool is_answer) {
      const auto& rpc = std::any_cast<const Rpc&>(request);
      if (is_answer || (rpc.method != "txn.resolve" && rpc.method != "txn.status")) return false;
      const auto part = wire::decode<model::TxnPartRequest>(rpc.params).value();
      return std::ranges::any_of(part.locks, [](const model::TxnKey& lock) { return lock.key == "k"; });
    });
    pass(50ms);
    release();
    return low;
  }

  LibraryClient library{world, "l1"};
  Sent sent;  // by the library
};

TEST_F(SimInstantRules, one_reply_needs_no_other_request) {
  EXPECT_EQ(page(range("", 1)).records.size(), 1U);
  EXPECT_EQ(text_of(stream(range("c"))), "b=0");
  EXPECT_EQ(sent, (Sent{{"scan", 2}}));
}

TEST_F(SimInstantRules, small_reads_append_to_no_log_and_take_no_snapshot) {
  ASSERT_TRUE(world.wait([&] { return txn_leftovers(world).empty(); }, 10s));
  const auto before = log_ends();
  EXPECT_EQ(text_of(stream()), "b=0 z=0");
  EXPECT_EQ(text_of(get({"b", "c", "z"})), "b=0 z=0");
  EXPECT_EQ(page(range()).records.size(), 2U);
  EXPECT_EQ(page(range("", 20)).records.size(), 2U);
  pass(100ms);
  EXPECT_EQ(log_ends(), before);
  EXPECT_EQ(sent["mark"], 0U);
}

TEST_F(SimInstantRules, a_small_read_is_repeated_after_a_conflict) {
  world.network.hold([](const std::any& request, bool is_answer) {
    const auto& rpc = std::any_cast<const Rpc&>(request);
    return !is_answer && rpc.method == "scan" && !wire::decode<model::ScanRequest>(rpc.params).value().cursor.empty();
  });
  const auto both = stream();
  ASSERT_TRUE(something_held());
  write_both("1");
  release();
  EXPECT_EQ(text_of(both), "b=1 z=1");
  EXPECT_EQ(sent["mark"], 0U);
}

TEST_F(SimInstantRules, a_small_read_that_keeps_conflicting_takes_snapshots) {
  hold_validation();
  const auto both = stream();
  for (const char* value : {"1", "2", "3"}) {
    ASSERT_TRUE(something_held());
    write_both(value);
    release();
    hold_validation();
  }
  EXPECT_EQ(text_of(both), "b=3 z=3");
  EXPECT_GT(sent["mark"], 0U);
  EXPECT_EQ(kept_snapshots(world), 0U);
}

TEST_F(SimInstantRules, a_page_that_passed_a_later_lock_is_validated) {
  EXPECT_EQ(text_of(stream_past_a_later_lock()), "b=1 k=1 l=1");
}

// A small limit makes the stream begin without asking for a snapshot.
TEST_F(SimInstantRules, a_limited_page_that_passed_a_later_lock_is_validated) {
  EXPECT_EQ(text_of(stream_past_a_later_lock(10)), "b=1 k=1 l=1");
}

TEST_F(SimInstantRules, a_first_page_that_passed_a_later_lock_gets_no_snapshot) {
  fill_first_partition(500);
  EXPECT_TRUE(text_of(stream_past_a_later_lock()).ends_with(" k=1 l=1"));
}

TEST_F(SimInstantRules, a_stream_with_a_small_limit_stays_small) {
  const auto request = make_long();
  EXPECT_EQ(text_of(stream(request, 3)), "b=0 ca=0 cb=0");
  EXPECT_EQ(sent["mark"], 0U);
  EXPECT_EQ(finish(stream(request)).value().list.size(), 24U);
  EXPECT_GT(sent["mark"], 0U);
  EXPECT_EQ(kept_snapshots(world), 0U);
}

TEST_F(SimInstantRules, snapshots_last_for_a_slow_stream_and_end_with_it) {
  auto request = make_long();
  auto scan = std::make_shared<client::InstantScan>(library.client());
  const PageReader next = [&scan](const auto& part, const auto& done) { scan->scan(part, {}, done); };
  request.cursor = one_page(next, request).cursor;
  write_both("1");
  pass(3 * model::kScanKeptIdle);
  const auto rest = finish(start([&](const auto& done) { read_all_pages(next, request, 0, done); })).value();
  ASSERT_EQ(rest.list.size(), 23U);
  EXPECT_EQ(rest.list.back().second, "0");
  EXPECT_EQ(kept_snapshots(world), 0U);

  request.cursor.clear();
  scan = std::make_shared<client::InstantScan>(library.client());
  EXPECT_EQ(one_page(next, request).records.size(), 1U);
  EXPECT_GT(kept_snapshots(world), 0U);
  library.process.after({}, [&scan] { scan.reset(); });
  pass(100ms);
  EXPECT_EQ(kept_snapshots(world), 0U);
}

// The scrubber's reads would be counted too.
struct SimInstantCosts : SimInstantRules {
  SimInstantCosts() { world.scrub_interval_s = 3600; }
};

TEST_F(SimInstantCosts, the_first_record_of_one_partition_costs_one_small_page) {
  auto request = fill_first_partition(5000);
  auto scan = std::make_shared<client::InstantScan>(library.client());
  const auto before = total_count(world, "scanned_rows");
  library.process.after({}, [&] { scan->scan(request, {}, [&scan](const auto&) { scan.reset(); }); });
  pass(1s);
  EXPECT_EQ(sent, (Sent{{"scan", 1}}));
  EXPECT_LT(total_count(world, "scanned_rows") - before, 3 * client::kScanHeadRecords);
  EXPECT_EQ(kept_snapshots(world), 0U);
}

TEST_F(SimInstantRules, the_rest_of_a_partition_is_from_the_instant_of_its_first_page) {
  size_t size = 0;
  for (const size_t count : {500, 5000}) {
    auto request = fill_first_partition(count);
    write({put("l", "0"), {Kind::del, "q1", "k"}});
    const auto scan = std::make_shared<client::InstantScan>(library.client());
    const PageReader next = [&scan](const auto& part, const auto& done) { scan->scan(part, {}, done); };
    const auto first = one_page(next, request);
    size = first.records.size();
    request.cursor = first.cursor;
    write({put("k", "1"), put("l", "1"), {Kind::del, "q1", "c10400"}});
    pass(3 * model::kScanKeptIdle);
    EXPECT_EQ(kept_snapshots(world), count > client::kSmallReadRecords ? 1U : 0U) << "a small rest is read ahead";
    const auto rest = finish(start([&](const auto& done) { read_all_pages(next, request, 0, done); })).value();
    ASSERT_EQ(size + rest.list.size(), count + 2);
    EXPECT_TRUE(std::ranges::all_of(rest.list, [](const auto& record) { return record.second == "0"; }));
    pass(100ms);
    EXPECT_EQ(kept_snapshots(world), 0U);
  }
  EXPECT_EQ(size, client::kScanHeadRecords);
  EXPECT_EQ(sent["mark"], 0U);
}

TEST_F(SimInstantCosts, a_repeated_count_reads_only_what_has_changed) {
  const auto request = fill_first_partition(12000);
  EXPECT_EQ(count(request), 12001U);
  write({put("c10700+", "0"), put("c10701+", "0"), {Kind::del, "q1", "c20000"}});
  const auto before = total_count(world, "scanned_rows");
  EXPECT_EQ(count(request), 12002U);
  EXPECT_LT(total_count(world, "scanned_rows") - before, 2500U);

  write({{.op = Kind::put, .table = "q1", .key = "c15000", .ttl_ms = 1000}});
  EXPECT_EQ(count(range()), 12003U);
  pass(1s);
  EXPECT_EQ(count(range()), 12002U);
}

TEST_F(SimInstantRules, only_a_page_without_a_limit_has_a_cursor_that_continues_its_instant) {
  auto request = make_long();
  const auto unlimited = page(request).cursor;
  request.limit = 5;
  const auto limited = page(request).cursor;
  EXPECT_TRUE(client::names_snapshots(unlimited));
  EXPECT_FALSE(client::names_snapshots(limited));
  write_both("1");
  const auto last_value = [&](const std::string& cursor) {
    auto rest = range();
    rest.cursor = cursor;
    const auto records = page(rest).records;
    return records.empty() ? "" : records.back().value;
  };
  EXPECT_EQ(last_value(unlimited), "0");
  EXPECT_EQ(last_value(limited), "1");
  pass(100ms);
  EXPECT_EQ(kept_snapshots(world), 0U);
}

TEST_F(SimInstantRules, a_get_beyond_the_limits_of_a_transaction_is_validated) {
  std::vector<std::string> keys{"b"};
  for (size_t bytes = 0; bytes <= model::kTxnBytesMax; bytes += keys.back().size())
    keys.push_back(std::string(model::kKeyMax - 10, 'c') + std::to_string(keys.size()));
  keys.emplace_back("z");
  world.network.hold([](const std::any& request, bool is_answer) {
    const auto& rpc = std::any_cast<const Rpc&>(request);
    return !is_answer && rpc.method == "get" && wire::decode<model::GetRequest>(rpc.params).value().key == "z";
  });
  const auto both = get(keys);
  ASSERT_TRUE(world.wait([&] { return world.network.held() > 0; }, 5s));
  write_both("1");
  release();
  EXPECT_EQ(text_of(both), "b=1 z=1");
}

}  // namespace
}  // namespace cantle::sim
