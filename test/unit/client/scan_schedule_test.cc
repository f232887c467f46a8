#include "lib/client/scan/logic/scan_schedule.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <set>

#include "lib/common/base/random.h"

namespace cantle::client {
namespace {

struct ModelStore final : PageStore {
  bool wanted() const override { return on; }
  Load save(const model::ScanReply& page) override {
    if (pages.use_count() > capacity) return nullptr;
    return [this, page, counted = pages]() -> base::Result<model::ScanReply> {
      if (broken) return base::fail(base::Code::io_error, "broken");
      return page;
    };
  }
  bool on = false, broken = false;
  long capacity = 1000;
  std::shared_ptr<int> pages = std::make_shared<int>();  // each stored page has a reference
};

// A table with the keys 0 to kKeys - 1. Positions count in scan order, so one model serves both directions.
class ScanModel {
 public:
  static constexpr int kKeys = 1024;
  static constexpr size_t kMemory = size_t{1} << 20, kPage = size_t{64} << 10;

  ScanModel(int partitions, size_t value_bytes, bool reverse, bool snapshots)
      : value_bytes_(value_bytes), reverse_(reverse), snapshots_(snapshots) {
    for (int i = 1; i <= partitions; i++) ends.insert(i * kKeys / partitions);
    cached_ends = ends;
  }

  ScanSchedule schedule() {
    const auto position = [](const std::string& cursor) { return model::decode_cursor(cursor)->bound; };
    const auto next_start = [this](const std::string& from) {
      const int end = *cached_ends.upper_bound(number(from));
      return end == kKeys ? std::nullopt : std::optional(bound(end));
    };
    return {{reverse_, snapshots_, kMemory, kPage, position, next_start, &store},
            model::encode_cursor({reverse_, bound(0), {}})};
  }

  model::ScanReply serve(const ScanSchedule::Read& read) {
    auto cursor = model::decode_cursor(read.cursor).value();
    int key = number(cursor.bound);
    const int end = cursor.kept != 0 ? open.at(cursor.kept) : *ends.upper_bound(key);
    open.erase(cursor.kept);
    model::ScanReply page;
    for (size_t bytes = 0; key < end && bytes < read.bytes; bytes += value_bytes_)
      page.records.push_back({std::to_string(key++), std::string(value_bytes_, 'v'), {}});
    cursor = {reverse_, bound(key), {}, snapshots_ && key < end ? read.id : 0, {"p1"}};
    if (cursor.kept != 0) open[cursor.kept] = end;
    if (key < kKeys) page.cursor = model::encode_cursor(cursor);
    served_bytes += page.records.size() * value_bytes_;
    return page;
  }

  void release(ScanSchedule& scan) {
    for (const auto& cursor : scan.take_abandoned()) open.erase(model::decode_cursor(cursor)->kept);
  }

  ModelStore store;
  std::set<int> ends, cached_ends;
  std::map<uint64_t, int> open;  // snapshots and their ends
  size_t served_bytes = 0;

 private:
  std::string bound(int key) const { return std::to_string(reverse_ ? 5000 - key : 5000 + key); }
  static int number(const std::string& text) { return std::abs(std::stoi(text) - 5000); }

  size_t value_bytes_;
  bool reverse_, snapshots_;
};

// Answers all reads in flight at once, and returns their number.
size_t scan_round_trip(ScanModel& table, ScanSchedule& scan, base::Instant& now, bool waiting) {
  std::vector<ScanSchedule::Read> reads;
  while (const auto read = scan.next_read(now, waiting)) reads.push_back(*read);
  now = now + std::chrono::milliseconds(80);
  for (const auto& read : reads) scan.arrived(now, read, table.serve(read));
  return reads.size();
}

TEST(ScanSchedule, reads_many_small_partitions_in_few_round_trips) {
  for (const bool snapshots : {false, true}) {
    ScanModel table(256, 10, false, snapshots);
    auto scan = table.schedule();
    base::Instant now{};
    size_t trips = 0, reads = 0;
    for (;; trips++) {
      const size_t count = scan_round_trip(table, scan, now, true);
      if (count == 0) break;
      EXPECT_LE(count, snapshots ? 4U : 32U);
      reads += count;
      while (scan.take(now)) continue;
    }
    EXPECT_EQ(reads, 256U);
    EXPECT_LE(trips, snapshots ? 66U : 16U);
  }
}

TEST(ScanSchedule, reads_large_snapshots_in_parallel_and_only_once) {
  for (const long capacity : {1000, 10, 0}) {
    ScanModel table(4, 16384, false, true);  // 64 pages each, four times the memory
    table.store.on = true;
    table.store.capacity = capacity;
    auto scan = table.schedule();
    base::Instant now{};
    size_t trips = 0, taken_bytes = 0;
    for (; scan_round_trip(table, scan, now, true) > 0; trips++) {
      while (const auto page = scan.take(now)) taken_bytes += page->records.size() * 16384;
      const auto stored = static_cast<size_t>(table.store.pages.use_count()) * ScanModel::kPage;
      ASSERT_LE(table.served_bytes - taken_bytes, stored + 2 * ScanModel::kMemory);
    }
    EXPECT_EQ(table.served_bytes, size_t{ScanModel::kKeys} * 16384);
    EXPECT_LE(trips, capacity == 1000 ? 70U : 256U);
  }
}

TEST(ScanSchedule, stops_at_a_stored_page_that_cannot_be_loaded) {
  ScanModel table(4, 16384, false, true);
  table.store.on = table.store.broken = true;
  auto scan = table.schedule();
  base::Instant now{};
  for (int next = 0; scan_round_trip(table, scan, now, true) > 0;)
    while (const auto page = scan.take(now))
      for (const auto& record : page->records) ASSERT_EQ(record.key, std::to_string(next++));
  EXPECT_FALSE(scan.status());
}

TEST(ScanSchedule, a_scan_of_one_page_makes_one_read) {
  ScanModel table(16, 10, false, false);
  auto scan = table.schedule();
  base::Instant now{};
  EXPECT_EQ(scan_round_trip(table, scan, now, true), 1U);
  EXPECT_TRUE(scan.take(now));
  EXPECT_FALSE(scan.next_read(now, false));
}

TEST(ScanSchedule, stops_at_the_memory_limit_while_the_consumer_pauses) {
  ScanModel table(16, 16384, false, false);
  auto scan = table.schedule();
  base::Instant now{};
  size_t taken_bytes = 0;
  while (taken_bytes < 4 * ScanModel::kMemory) {
    scan_round_trip(table, scan, now, true);
    if (const auto page = scan.take(now)) taken_bytes += page->records.size() * 16384;
  }
  while (scan_round_trip(table, scan, now, false) > 0) continue;
  EXPECT_GT(table.served_bytes - taken_bytes, ScanModel::kMemory / 2);
  EXPECT_LE(table.served_bytes - taken_bytes, ScanModel::kMemory + 2 * ScanModel::kPage);
}

TEST(ScanSchedule, yields_each_key_once_and_leaks_no_snapshot_under_splits_merges_and_failures) {
  for (uint64_t seed = 1; seed <= 300; seed++) {
    SCOPED_TRACE(seed);
    base::SeededRandom random(seed);
    const auto draw = [&](size_t below) { return static_cast<int>(random.below(below)); };
    const int partitions = 1 + draw(100);
    ScanModel table(partitions, size_t{1} << (8 + draw(7)), seed % 2 == 0, seed % 4 < 2);
    auto scan = table.schedule();
    const int wanted = seed % 3 == 0 ? draw(ScanModel::kKeys) : ScanModel::kKeys;
    std::vector<ScanSchedule::Read> reads;
    base::Instant now{};
    for (int next = 0; next < wanted;) {
      now = now + std::chrono::milliseconds(random.chance(0.02) ? 3000 : 1);
      if (random.chance(0.1)) table.ends.insert(1 + draw(ScanModel::kKeys));
      if (random.chance(0.1) && table.ends.size() > 1)
        table.ends.erase(std::next(table.ends.begin(), draw(table.ends.size() - 1)));
      if (random.chance(0.02)) table.cached_ends = table.ends;
      if (seed > 200 && random.chance(0.05)) table.store.on = !table.store.on;
      const auto page = scan.take(now);
      for (const auto& record : page.value_or(model::ScanReply{}).records)
        ASSERT_EQ(record.key, std::to_string(next++));
      while (const auto read = scan.next_read(now, !page)) reads.push_back(*read);
      table.release(scan);
      if (page) continue;
      ASSERT_FALSE(reads.empty());
      const auto read = reads.begin() + draw(reads.size());
      if (random.chance(0.1))
        scan.failed(*read);
      else
        scan.arrived(now, *read, table.serve(*read));
      reads.erase(read);
    }
    scan.stop();
    for (const auto& read : reads) scan.arrived(now, read, table.serve(read));
    table.release(scan);
    EXPECT_TRUE(table.open.empty());
  }
}

}  // namespace
}  // namespace cantle::client
