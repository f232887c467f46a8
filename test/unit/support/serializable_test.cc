#include "test/support/serializable.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "lib/common/base/random.h"

namespace cantle::serializable {
namespace {

using Transactions = std::vector<Transaction>;
using Lists = std::map<std::string, List>;

Transaction writer(int64_t begin, int64_t end, std::vector<Append> appends, Outcome outcome = Outcome::ok) {
  return {{}, std::move(appends), begin, end, outcome};
}
Transaction reader(int64_t begin, int64_t end, std::vector<Read> reads) { return {std::move(reads), {}, begin, end}; }
Anomaly anomaly_of(const Transactions& history) { return check(history).anomaly; }

TEST(Serializable, a_concurrent_read_sees_all_or_none_of_a_transaction) {
  const auto both = writer(0, 9, {{"a", 1}, {"b", 2}});
  EXPECT_EQ(anomaly_of({both, reader(1, 2, {{"a", {1}}, {"b", {2}}})}), Anomaly::none);
  EXPECT_EQ(anomaly_of({both, reader(1, 2, {{"a", {}}, {"b", {}}})}), Anomaly::none);
  EXPECT_EQ(anomaly_of({both, reader(1, 2, {{"a", {1}}, {"b", {}}})}), Anomaly::cycle);
}

TEST(Serializable, plain_gets_cannot_see_half_of_a_transaction) {
  const auto both = writer(0, 9, {{"a", 1}, {"b", 2}});
  EXPECT_EQ(anomaly_of({both, reader(1, 3, {{"a", {1}}}), reader(3, 4, {{"b", {}}})}), Anomaly::none);
  const auto verdict = check({both, reader(1, 2, {{"a", {1}}}), reader(3, 4, {{"b", {}}})});
  EXPECT_EQ(verdict.text,
            "dependency cycle:\n"
            "  transaction 0 (0..9, append a 1, append b 2) precedes the next by write-read\n"
            "  transaction 1 (1..2, read a [1]) precedes the next by real time\n"
            "  transaction 2 (3..4, read b []) precedes the next by read-write");
}

TEST(Serializable, write_skew_and_lost_updates_are_cycles) {
  EXPECT_EQ(anomaly_of({{{{"a", {}}}, {{"b", 1}}, 0, 9}, {{{"b", {}}}, {{"a", 2}}, 0, 9}}), Anomaly::cycle);
  EXPECT_EQ(anomaly_of({{{{"a", {}}}, {{"a", 1}}, 0, 9}, {{{"a", {}}}, {{"a", 2}}, 0, 9}}), Anomaly::cycle);
}

TEST(Serializable, keys_agree_on_the_order_of_transactions) {
  EXPECT_EQ(anomaly_of({writer(0, 9, {{"a", 1}, {"b", 2}}), writer(0, 9, {{"a", 3}, {"b", 4}}),
                        reader(10, 11, {{"a", {1, 3}}, {"b", {4, 2}}})}),
            Anomaly::cycle);
}

TEST(Serializable, a_stale_read_is_a_cycle_and_a_missing_append_is_lost) {
  const auto one = writer(0, 1, {{"a", 1}});
  EXPECT_EQ(anomaly_of({one, reader(2, 3, {{"a", {}}}), reader(4, 5, {{"a", {1}}})}), Anomaly::cycle);
  EXPECT_EQ(anomaly_of({one, reader(2, 3, {{"a", {}}})}), Anomaly::lost);
}

TEST(Serializable, an_unknown_transaction_happens_entirely_at_any_later_time_or_never) {
  const auto maybe = writer(2, 3, {{"a", 1}, {"b", 2}}, Outcome::unknown);
  const auto none = reader(4, 5, {{"a", {}}, {"b", {}}});
  EXPECT_EQ(anomaly_of({maybe, none}), Anomaly::none);
  EXPECT_EQ(anomaly_of({maybe, none, reader(6, 7, {{"a", {1}}, {"b", {2}}})}), Anomaly::none);
  EXPECT_EQ(anomaly_of({maybe, reader(6, 7, {{"a", {1}}, {"b", {}}})}), Anomaly::cycle);
  EXPECT_EQ(anomaly_of({maybe, reader(0, 1, {{"a", {1}}})}), Anomaly::cycle);
}

TEST(Serializable, the_checks_of_an_unknown_transaction_count_only_if_it_committed) {
  Transactions history{writer(0, 1, {{"a", 1}}), {{{"a", {}}}, {{"b", 2}}, 2, 3, Outcome::unknown}};
  EXPECT_EQ(anomaly_of(history), Anomaly::none);
  history.push_back(reader(4, 5, {{"a", {1}}, {"b", {2}}}));
  EXPECT_EQ(anomaly_of(history), Anomaly::cycle);
}

TEST(Serializable, impossible_lists_are_named) {
  const auto with = [](std::vector<Read> reads) {
    return anomaly_of({writer(0, 9, {{"a", 1}, {"a", 2}}), writer(0, 9, {{"a", 3}}),
                       writer(0, 9, {{"a", 4}}, Outcome::fail), reader(0, 9, std::move(reads))});
  };
  EXPECT_EQ(with({{"a", {3, 1, 2}}}), Anomaly::none);
  EXPECT_EQ(with({{"a", {5}}}), Anomaly::unwritten);
  EXPECT_EQ(with({{"b", {3}}}), Anomaly::unwritten);
  EXPECT_EQ(with({{"a", {4}}}), Anomaly::aborted);
  EXPECT_EQ(with({{"a", {3, 3}}}), Anomaly::duplicate);
  EXPECT_EQ(with({{"a", {3}}, {"a", {1, 2}}}), Anomaly::diverged);
  EXPECT_EQ(with({{"a", {2, 1}}}), Anomaly::reordered);
  EXPECT_EQ(with({{"a", {1}}}), Anomaly::cycle);
  EXPECT_EQ(with({{"a", {1, 3, 2}}}), Anomaly::cycle);
  EXPECT_EQ(anomaly_of({{{{"a", {1}}}, {{"a", 1}}, 0, 9}}), Anomaly::cycle);
}

Transaction scanner(int64_t begin, int64_t end, Scan scan, std::vector<Append> appends = {}) {
  return {{}, std::move(appends), begin, end, Outcome::ok, {std::move(scan)}};
}

TEST(Serializable, a_scan_reads_the_absent_keys_of_exactly_its_range) {
  const auto missing = [](const char* key) {
    return anomaly_of({writer(0, 1, {{key, 1}}), scanner(2, 3, {"b", "d"})});
  };
  EXPECT_EQ(missing("a"), Anomaly::none);
  EXPECT_EQ(missing("b"), Anomaly::lost);
  EXPECT_EQ(missing("c"), Anomaly::lost);
  EXPECT_EQ(missing("d"), Anomaly::none);
}

TEST(Serializable, impossible_rows_are_named) {
  const auto with = [](std::vector<Read> rows) {
    return anomaly_of({writer(0, 9, {{"a", 1}}), writer(0, 9, {{"b", 2}}), scanner(0, 9, {"a", "b", std::move(rows)})});
  };
  EXPECT_EQ(with({{"a", {1}}}), Anomaly::none);
  EXPECT_EQ(with({{"b", {2}}}), Anomaly::stray_row);
  EXPECT_EQ(with({{"a", {}}}), Anomaly::stray_row);
  EXPECT_EQ(with({{"a", {1}}, {"a", {1}}}), Anomaly::stray_row);
}

TEST(Serializable, two_inserts_into_a_range_that_both_found_empty_are_a_cycle) {
  EXPECT_EQ(check({scanner(0, 9, {"a", "b"}, {{"a1", 1}}), scanner(0, 9, {"a", "b"}, {{"a2", 2}})}).text,
            "dependency cycle:\n"
            "  transaction 0 (0..9, scan a..b, append a1 1) precedes the next by read-write\n"
            "  transaction 1 (0..9, scan a..b, append a2 2) precedes the next by read-write");
}

Scan scan_of(const Lists& lists, const std::string& begin, const std::string& end) {
  Scan scan{begin, end};
  for (const auto& [key, list] : lists)
    if (key >= begin && key < end && !list.empty()) scan.rows.push_back({key, list});
  return scan;
}

// Concurrent transactions that each scan one of two ranges and insert a key. Transactions `pair` and `pair + 1` insert
// into each other's range. With `stale`, the second one scans the state before the first, as under snapshot isolation.
Transactions insert_history(uint64_t seed, bool same_range, bool stale) {
  base::SeededRandom random(seed);
  const uint64_t count = 2 + random.below(40), pair = random.below(count - 1);
  const std::string other = same_range ? "a" : "b";
  Transactions history;
  Lists lists, previous;
  for (uint64_t turn = 0; turn < count; ++turn) {
    std::string scanned = random.chance(0.5) ? "a" : "b", key = random.chance(0.5) ? "a" : "b";
    if (turn == pair) scanned = "a", key = other;
    if (turn == pair + 1) scanned = other, key = "a";
    key += std::to_string(turn);
    history.push_back(
        scanner(0, 9, scan_of(stale && turn == pair + 1 ? previous : lists, scanned, scanned + "~"), {{key, turn}}));
    previous = lists;
    lists[key] = {turn};
  }
  return history;
}

TEST(Serializable, seeded_phantoms_and_write_skew_over_ranges_are_rejected) {
  for (uint64_t seed = 1; seed <= 100; ++seed)
    for (const bool same_range : {true, false}) {
      ASSERT_EQ(check(insert_history(seed, same_range, false)).text, "") << "seed " << seed;
      ASSERT_EQ(anomaly_of(insert_history(seed, same_range, true)), Anomaly::cycle) << "seed " << seed;
    }
}

// Runs random transactions one by one, and gives each an interval around its turn. The last one reads every key.
Transactions serial_history(base::Random& random, int64_t count) {
  Transactions history;
  Lists lists{{"a", {}}, {"b", {}}, {"c", {}}};
  const auto any_key = [&] { return std::string(1, static_cast<char>('a' + random.below(3))); };
  const auto slack = [&] { return static_cast<int64_t>(random.below(25)); };
  uint64_t elements = 0;
  for (int64_t turn = 0; turn < count; ++turn) {
    Transaction txn;
    txn.begin = (turn * 10) - slack();
    txn.end = (turn * 10) + slack();
    for (auto n = random.below(3); n > 0; --n) {
      const auto key = any_key();
      txn.reads.push_back({key, lists[key]});
    }
    if (random.chance(0.4)) {
      const auto begin = any_key();
      txn.scans.push_back(scan_of(lists, begin, random.chance(0.5) ? "c" : "d"));
    }
    for (auto n = random.below(3); n > 0; --n) txn.appends.push_back({any_key(), ++elements});
    const bool applied = random.chance(0.8);
    txn.outcome = random.chance(0.2) ? Outcome::unknown : applied ? Outcome::ok : Outcome::fail;
    if (applied)
      for (const auto& append : txn.appends) lists[append.key].push_back(append.element);
    history.push_back(std::move(txn));
  }
  auto last = reader((count * 10) + 30, (count * 10) + 40, {});
  for (const auto& [key, list] : lists) last.reads.push_back({key, list});
  history.push_back(std::move(last));
  return history;
}

// Tries every order of the transactions that are not yet `placed`.
bool has_serial_order(const Transactions& history, std::vector<bool>& placed, const Lists& lists) {
  const auto required = [&](size_t t) { return !placed[t] && history[t].outcome == Outcome::ok; };
  int64_t first_end = INT64_MAX;
  for (size_t t = 0; t < history.size(); ++t)
    if (required(t)) first_end = std::min(first_end, history[t].end);
  if (first_end == INT64_MAX) return true;
  for (size_t t = 0; t < history.size(); ++t) {
    const auto& txn = history[t];
    if (placed[t] || txn.outcome == Outcome::fail || txn.begin > first_end) continue;
    auto next = lists;
    if (!std::ranges::all_of(txn.reads, [&](const Read& read) { return next[read.key] == read.list; })) continue;
    const auto matches = [&](const Scan& scan) {
      return std::ranges::equal(scan.rows, scan_of(lists, scan.begin, scan.end).rows,
                                [](const Read& a, const Read& b) { return a.key == b.key && a.list == b.list; });
    };
    if (!std::ranges::all_of(txn.scans, matches)) continue;
    for (const auto& append : txn.appends) next[append.key].push_back(append.element);
    placed[t] = true;
    if (has_serial_order(history, placed, next)) return true;
    placed[t] = false;
  }
  return false;
}

void corrupt(base::Random& random, Transactions& history) {
  auto& txn = history[random.below(history.size())];
  if (!txn.scans.empty() && !txn.scans[0].rows.empty() && random.chance(0.5)) {
    auto& rows = txn.scans[0].rows;
    return random.chance(0.5) ? rows.pop_back() : rows.front().list.pop_back();
  }
  const auto kind = random.below(6);
  if (kind == 0) txn.outcome = static_cast<Outcome>(random.below(3));
  if (kind == 1) txn.begin = txn.end = static_cast<int64_t>(random.below(history.size() * 10));
  if (kind < 2 || txn.reads.empty()) return;
  auto& list = txn.reads[random.below(txn.reads.size())].list;
  if (kind == 2) list.push_back(1 + random.below(history.size()));
  if (list.empty()) return;
  if (kind == 3) list.pop_back();
  if (kind == 4) list.erase(list.begin());
  if (kind == 5) std::swap(list.front(), list.back());
}

TEST(Serializable, long_serial_histories_are_accepted) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    base::SeededRandom random(seed);
    ASSERT_EQ(check(serial_history(random, 500)).text, "") << "seed " << seed;
  }
}

TEST(Serializable, corrupted_histories_get_the_verdict_of_a_brute_force_search) {
  std::map<Anomaly, int> counts;
  for (uint64_t seed = 1; seed <= 5000; ++seed) {
    base::SeededRandom random(seed);
    auto history = serial_history(random, 6);
    if (random.chance(0.3)) history.pop_back();
    corrupt(random, history);
    std::vector<bool> placed(history.size());
    const auto verdict = check(history);
    ASSERT_EQ(verdict.anomaly == Anomaly::none, has_serial_order(history, placed, {}))
        << "seed " << seed << ": " << verdict.text;
    ++counts[verdict.anomaly];
  }
  EXPECT_EQ(counts.size(), static_cast<size_t>(Anomaly::stray_row) + 1);
}

}  // namespace
}  // namespace cantle::serializable
