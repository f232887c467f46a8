// Scans, pages, counts and gets of several keys, on a range table and a hash table, under the faults of QuorumWorld.
//
// Each table has one writer, whose transactions transfer an amount and rename a key. Each checks and increments a
// generation, so the table goes through a known list of states. A read must return one of the states that the table can
// have had between the read's start and its end. Tiny pages make a read long, so that it takes snapshots.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>

#include "lib/client/scan/table_snapshot.h"
#include "lib/common/model/key_mapping.h"
#include "test/sim/txn/instant_reader.h"
#include "test/sim/txn/txn_clients.h"

namespace cantle::sim {
namespace {

class InstantReadWorld {
 public:
  enum class Method : uint8_t { stream, cursor, page, records, count, get, snapshot_get };
  static constexpr size_t kMethods = 7;

  explicit InstantReadWorld(uint64_t seed) : random_((seed * 97) + 13), world_(seed, draw_chaos()) {
    world_.ledger.accept_any_records();
    world_.network.faults().late_max = kLateMax;
    // A repeated write must say so in `age_ms`, which the network's duplicates would not.
    world_.network.never_double([](const std::any& request) {
      const auto& method = std::any_cast<const Rpc&>(request).method;
      return method == "txn" || method == "batch";
    });
    world_.network.taps().sent = [this](const auto&, const auto&, const std::any& request) {
      marks += std::any_cast<const Rpc&>(request).method == "mark" ? 1 : 0;
    };
  }

  Verdict run() {
    world_.set_up();
    writer_.emplace(world_, "l1");
    reader_.emplace(world_, "l2");
    for (size_t table = 0; table < kTables; table++) plan(20ms, [this, table] { write(table); });
    for (size_t reader = 0; reader < kReaders; reader++) keep_reading();
    world_.run_faults();
    world_.unsettled = [this, quiet = world_.scheduler.now() + kTimeout + 2 * kLateMax]() -> std::string {
      if (world_.scheduler.now() < quiet) return "delayed requests can still arrive";
      if (reading_ != 0) return "a read does not end";
      return kept_snapshots(world_) != 0 ? "a snapshot remains" : txn_leftovers(world_);
    };
    world_.finish();
    for (size_t method = 0; method < kMethods && world_.violated().empty(); method++) {
      read(static_cast<Method>(method), 20s, [this](const base::Status& status) {
        if (!status) world_.violation("a read fails after the faults: " + to_string(status.error()));
      });
      if (!world_.wait([&] { return reading_ == 0; }, 60s)) world_.violation("a read does not end after the faults");
    }
    return world_.verdict();
  }

  size_t commits() const { return tables_[0].known + tables_[1].known; }
  std::array<size_t, kMethods> results{};  // of the reads during the faults
  size_t marks = 0;

 private:
  using State = std::map<std::string, std::string>;
  using Kind = model::TxnOpKind;
  static constexpr size_t kTables = 2, kReaders = 3, kGroups = 5, kAccounts = 3;
  static constexpr Duration kLateMax = 500ms, kTimeout = 1s;
  static constexpr const char* kGeneration = "k2-generation";

  struct Table {
    std::vector<State> states{State{}};  // by generation; the last one may not have been committed
    size_t known = 0;                    // the last one that has been
    std::string token;                   // the key that is renamed
  };
  struct Read {
    Method method = Method::stream;
    size_t table = 0, oldest = 0;
    model::ScanRequest request{};
    size_t limit = 0;  // of the whole read
  };

  QuorumChaos draw_chaos() {
    auto chaos = QuorumChaos::draw_everything(random_);
    chaos.lasts = 3s;
    // Without server faults, many more reads race with writes.
    if (random_.chance(0.4)) {
      chaos = {};
      chaos.splits = chaos.merges = chaos.resign = true;
      chaos.lasts = 1500ms;
    }
    chaos.clients = 0;
    chaos.partitions = kTables;
    chaos.last_table_hashed = true;
    chaos.split_keys = {"k1", "k2", "k3", "k4"};
    chaos.points = {"k1", "k3"};
    return chaos;
  }

  void plan(Duration most, const std::function<void()>& action) {
    world_.scheduler.after(world_.scheduler.between(100us, most), [this, action] {
      if (world_.striking()) action();
    });
  }

  // In each group, the slots below kAccounts are accounts, and the last one can hold the token.
  static std::string key(size_t group, size_t slot) {
    return std::string("k").append(std::to_string(group)).append("-").append(std::to_string(slot));
  }

  void add_state(Table& table) {
    auto state = table.states.back();
    for (size_t i = 0; i < kGroups * kAccounts; i++) state.try_emplace(key(i / kAccounts, i % kAccounts), "0");
    const auto amount = static_cast<int64_t>(random_.below(100)) + 1;
    for (const auto by : {amount, -amount}) {
      const auto group = random_.below(kGroups);
      auto& account = state[key(group, random_.below(kAccounts))];
      account = std::to_string(std::stoll(account) + by);
    }
    state.erase(table.token);
    table.token = key(random_.below(kGroups), kAccounts);
    state[table.token] = "token";
    state[kGeneration] = std::to_string(table.states.size());
    table.states.push_back(std::move(state));
  }

  // A failed check means that an earlier attempt has committed.
  void write(size_t index) {
    auto& table = tables_[index];
    if (table.known + 1 == table.states.size()) add_state(table);
    const auto name = QuorumWorld::table_name(index);
    const auto &from = table.states[table.known], &to = table.states.back();
    model::Expect expect;
    expect.absent = from.empty();
    if (!from.empty()) expect.value = from.at(kGeneration);
    std::vector<model::TxnOp> ops{{Kind::check, name, kGeneration, "", expect}};
    for (const auto& record : from)
      if (!to.contains(record.first)) ops.push_back({Kind::del, name, record.first});
    for (const auto& record : to)
      if (!from.contains(record.first) || from.at(record.first) != record.second)
        ops.push_back({Kind::put, name, record.first, record.second});
    writer_->txn(ops, {.timeout = kTimeout}, [this, index](const base::Result<model::TxnReply>& reply) {
      if (reply) tables_[index].known++;
      plan(40ms, [this, index] { write(index); });
    });
  }

  void keep_reading() {
    plan(60ms, [this] {
      const auto method = random_.below(kMethods);
      read(static_cast<Method>(method), kTimeout, [this, method](const base::Status& status) {
        results[method] += status ? 1 : 0;
        if (!status && (status.error().code == base::Code::invalid || status.error().code == base::Code::malformed))
          world_.violation("a read is refused: " + to_string(status.error()));
        keep_reading();
      });
    });
  }

  Read draw_read(Method method) {
    Read read{method, random_.below(kTables)};
    read.oldest = tables_[read.table].known;
    auto& request = read.request;
    request.table = QuorumWorld::table_name(read.table);
    if (method >= Method::get) return read;
    if (random_.chance(0.3)) request.begin = "k1";
    if (random_.chance(0.3)) request.end = "k4";
    request.reverse = read.table == 0 && random_.chance(0.3);
    request.bytes = random_.chance(0.25) ? 1 : 0;
    if (method == Method::page || method == Method::records || (method == Method::stream && random_.chance(0.3)))
      read.limit = 1 + random_.below(20);
    if (method == Method::cursor) request.consistent = random_.chance(0.2);
    if (method == Method::stream || request.consistent) request.limit = static_cast<uint32_t>(random_.below(8));
    if (method == Method::page || method == Method::records) request.limit = static_cast<uint32_t>(read.limit);
    return read;
  }

  void read(Method method, Duration timeout, const std::function<void(const base::Status&)>& done) {
    const auto drawn = draw_read(method);
    const ReadRecordsDone check = [this, drawn, done](const base::Result<ReadRecords>& records) {
      reading_--;
      if (!records) return done(base::fail(records.error()));
      verify(drawn, *records);
      done(base::ok());
    };
    reading_++;
    reader_->process.after({}, [=, this] { start(drawn, timeout, check); });
  }

  void start(const Read& read, Duration timeout, const ReadRecordsDone& done) {
    auto& library = reader_->client();
    const auto map = world_.map(read.table);
    const PageReader pages = [&library, map, timeout](const auto& request, const auto& then) {
      client::scan_page(library, map, request, timeout, then);
    };
    std::vector<std::string> keys{kGeneration};
    for (size_t i = 0; i < kGroups * (kAccounts + 1); i++) keys.push_back(key(i % kGroups, i / kGroups));
    std::ranges::sort(keys);
    const auto counted = [done](const base::Result<uint64_t>& count) {
      if (!count) return done(base::fail(count.error()));
      ReadRecords records;
      records.list.resize(*count);
      done(records);
    };
    switch (read.method) {
      case Method::stream: return read_stream(library, read.request, read.limit, timeout, done);
      case Method::cursor: return read_all_pages(pages, read.request, 0, done);
      case Method::page: return pages(read.request, page_as_records(done));
      case Method::records:
        return client::scan_records(library, read.request, SIZE_MAX, timeout, page_as_records(done));
      case Method::count: return client::count_range(library, read.request, {.timeout = timeout}, counted);
      case Method::get:
        return client::get_many(library, map->name, keys, {.timeout = timeout}, values_as_records(keys, done));
      case Method::snapshot_get:
        return client::TableSnapshot::open(library, map->name, timeout,
                                           [keys, timeout, done](const base::Result<client::TableSnapshotPtr>& opened) {
                                             if (!opened) return done(base::fail(opened.error()));
                                             (*opened)->get(keys, SIZE_MAX, timeout, values_as_records(keys, done));
                                           });
    }
  }

  bool shows(const Read& read, const ReadRecords& records, const State& state) const {
    const model::Interval range{read.request.begin, read.request.end};
    std::vector<std::pair<std::string, std::string>> expected;
    for (const auto& record : state)
      if (range.contains(record.first)) expected.emplace_back(record);
    if (read.method == Method::count) return records.list.size() == expected.size();
    const auto& mapping = model::key_mapping(*world_.map(read.table));
    if (read.method < Method::get)
      std::ranges::sort(expected, {}, [&](const auto& record) { return mapping.routing_key(record.first); });
    if (read.request.reverse) std::ranges::reverse(expected);
    // Only scan_page() may stop before its limit.
    if (!records.at_end)
      expected.resize(std::min(expected.size(), read.method == Method::page ? records.list.size() : read.limit));
    return records.list == expected;
  }

  void verify(const Read& read, const ReadRecords& records) {
    const auto& states = tables_[read.table].states;
    for (size_t generation = read.oldest; generation < states.size(); generation++)
      if (shows(read, records, states[generation])) return;
    std::string text = "method " + std::to_string(static_cast<int>(read.method)) + " returned a state of " +
                       read.request.table + " that did not exist during the read:";
    for (const auto& record : records.list) text.append(" ").append(record.first).append("=").append(record.second);
    world_.violation(text);
  }

  base::SeededRandom random_;
  QuorumWorld world_;
  std::optional<LibraryClient> writer_, reader_;
  std::array<Table, kTables> tables_{};
  size_t reading_ = 0;
};

Verdict run_instant_reads(uint64_t seed) { return InstantReadWorld(seed).run(); }
const Simulation instant_reads_simulation("instant_reads", run_instant_reads);

TEST(SimInstantReads, every_result_is_a_state_that_existed) { run_seeds("instant_reads", 40, run_instant_reads); }

TEST(SimInstantReads, every_method_returns_results_under_the_faults) {
  std::array<size_t, InstantReadWorld::kMethods> results{};
  size_t commits = 0, marks = 0;
  for (uint64_t seed = 1; seed <= 6; seed++) {
    InstantReadWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    for (size_t method = 0; method < results.size(); method++) results[method] += world.results[method];
    commits += world.commits();
    marks += world.marks;
  }
  for (size_t method = 0; method < results.size(); method++) EXPECT_GT(results[method], 3U) << "method " << method;
  EXPECT_GT(commits, 50U);
  EXPECT_GT(marks, 20U);
}

}  // namespace
}  // namespace cantle::sim
