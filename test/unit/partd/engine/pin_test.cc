// Pins: one state of a partition for the pages of a scan, whatever is written, applied and divided meanwhile.
#include <gtest/gtest.h>

#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "lib/common/base/random.h"
#include "test/unit/partd/engine/quorum_fixture.h"

namespace cantle::store {
namespace {

using base::Code;

struct Pinning : QuorumStore {
  explicit Pinning(bool large = false) {
    if (large) {
      config.overlay_bytes = uint64_t{64} << 20;
      config.segment_bytes = uint64_t{4} << 20;
    }
    EXPECT_TRUE(open());
    EXPECT_TRUE(create_quorum(1, 1));
    EXPECT_TRUE(begin_epoch(1));
    run();
  }
  void put(const std::string& key, const std::string& value) {
    ASSERT_TRUE(build(1, key, value));
    run();
    ASSERT_TRUE(commit(log().durable.lsn.value));
  }
  base::Result<Pin> pin(uint8_t p = 1) {
    std::optional<base::Result<Pin>> got;
    engine->pins().pin(partition(p), [&](base::Result<Pin> r) { got.emplace(std::move(r)); });
    for (int i = 0; i < 100 && !got; i++) run();
    EXPECT_TRUE(got.has_value());
    return std::move(*got);
  }
  base::Result<ScanRows> page(const Pin& of, const ScanRange& range) {
    base::Result<ScanRows> rows = base::fail(Code::cancelled, "not called back");
    engine->pins().scan_async(of, range, [&](base::Result<ScanRows> r) { rows = std::move(r); });
    run();
    return rows;
  }
  // All of it in pages of so many.
  Rows read(const Pin& of, uint32_t records, bool reverse = false) {
    Rows all;
    ScanRange range;
    range.reverse = reverse;
    range.records_max = records;
    for (;;) {
      const auto rows = page(of, range);
      EXPECT_TRUE(rows) << base::to_string(rows.error());
      if (!rows) return all;
      EXPECT_EQ(rows->end.at, of.at());
      for (const auto& r : rows->rows) EXPECT_TRUE(all.emplace(r.key, r.record.value).second) << r.key;
      if (!rows->end.more) return all;
      (reverse ? range.to : range.from) = rows->end.resume;
    }
  }
};

TEST(Pin, shows_the_state_that_it_was_taken_in_whatever_is_written_and_applied_later) {
  Pinning s;
  for (int i = 0; i < 20; i++) s.put("k" + std::to_string(10 + i), "old");
  const auto pin = s.pin();
  ASSERT_TRUE(pin);
  EXPECT_EQ(pin->at(), s.log().visible);
  const auto before = s.all(1);
  EXPECT_EQ(s.read(*pin, 7), before);
  for (int i = 0; i < 20; i += 2) s.put("k" + std::to_string(10 + i), "new");
  s.put("k105", "new");
  EXPECT_EQ(s.read(*pin, 7), before);
  EXPECT_EQ(s.read(*pin, 7, true), before);
  s.settle();  // all of it in the index now
  EXPECT_EQ(s.read(*pin, 3), before);
  EXPECT_EQ(s.read(*pin, 3, true), before);
  EXPECT_NE(s.all(1), before);
}

TEST(Pin, does_not_depend_on_what_of_it_was_in_memory) {
  // What is durable is drained first; what is written until the state is taken stays in memory, and is in it.
  base::SystemRandom random;
  const uint64_t seed = random.u64();
  SCOPED_TRACE(seed);
  base::SeededRandom dice(seed);
  Pinning s;
  std::vector<std::pair<Pin, Rows>> pins;
  for (int i = 0; i < 400; i++) {
    s.put("k" + std::to_string(dice.u64() % 60), std::to_string(i));
    if (dice.u64() % 40 == 0) s.settle();
    if (dice.u64() % 50 == 0 && pins.size() < kPinsMax) {
      auto pin = s.pin();
      ASSERT_TRUE(pin);
      pins.emplace_back(std::move(*pin), s.all(1));
    }
    if (dice.u64() % 100 != 0) continue;
    for (const auto& [pin, rows] : pins) {
      EXPECT_EQ(s.read(pin, 1 + static_cast<uint32_t>(dice.u64() % 30), dice.u64() % 2 == 0), rows);
    }
  }
  for (const auto& [pin, rows] : pins) EXPECT_EQ(s.read(pin, 10), rows);
}

TEST(Pin, hides_later_writes_to_the_memtable_that_it_shares) {
  base::SeededRandom dice(7);
  Pinning s(/*large=*/true);
  std::vector<std::pair<Pin, Rows>> pins;
  for (int i = 0; i < 1500; i++) {
    s.put("k" + std::to_string(dice.below(200)), std::to_string(i));
    if (dice.chance(0.01)) s.settle();
    if (dice.chance(0.05)) pins.emplace_back(s.engine->pins().pin_together({partition(1)}).value().front(), s.all(1));
    if (dice.chance(0.005)) pins.clear();
    if (pins.empty() || !dice.chance(0.2)) continue;
    const auto& [pin, rows] = pins[dice.below(pins.size())];
    ASSERT_EQ(s.read(pin, 1 + static_cast<uint32_t>(dice.below(30)), dice.chance(0.5)), rows) << "step " << i;
  }
}

TEST(Pin, there_are_so_many_and_not_one_more_until_one_is_let_go) {
  Pinning s;
  s.put("a", "1");
  std::vector<Pin> pins;
  for (size_t i = 0; i < kPinsMax; i++) {
    auto pin = s.pin();
    ASSERT_TRUE(pin);
    pins.push_back(std::move(*pin));
  }
  const auto more = s.pin();
  ASSERT_FALSE(more);
  EXPECT_EQ(more.error().code, Code::overloaded);
  EXPECT_GT(more.error().retry_after_ms, 0U);
  pins.pop_back();
  EXPECT_TRUE(s.pin());
  EXPECT_EQ(s.pin(9).error().code, Code::not_found);  // and what failed holds none
  EXPECT_TRUE(s.pin());
}

TEST(Pin, serves_the_pages_of_several_readers_in_turn) {
  Pinning s;
  s.put("a", "1");
  s.put("b", "2");
  const auto pin = s.pin();
  ASSERT_TRUE(pin);
  std::vector<std::string> first_keys;
  for (const auto* from : {"b", "a", "b"}) {
    ScanRange range;
    range.from = from;
    s.engine->pins().scan_async(*pin, range,
                                [&](auto rows) { first_keys.push_back(rows ? rows->rows.at(0).key : "error"); });
  }
  s.run();
  EXPECT_EQ(first_keys, (std::vector<std::string>{"b", "a", "b"}));
  EXPECT_EQ(s.read(*pin, 1).size(), 2U);
}

TEST(Pin, reads_a_memtable_that_is_larger_than_what_one_page_looks_at) {
  Pinning s(/*large=*/true);
  Rows expected;
  for (int block = 0; block < 40; block++) {
    std::vector<std::pair<std::string, std::string>> puts;
    for (int i = 0; i < 500; i++) puts.emplace_back("k" + std::to_string((block * 500) + i), "v");
    expected.insert(puts.begin(), puts.end());
    ASSERT_TRUE(s.engine->quorum_logs().build(partition(1), {model::BlockKind::data, {1}, s.log().commit},
                                              quorum_payload({1}, s.log().end.lsn.next(), puts), nullptr));
    s.run();
    ASSERT_TRUE(s.commit(s.log().durable.lsn.value));
  }
  ASSERT_EQ(s.engine->status().applied_records, 0U);
  const auto pins = s.engine->pins().pin_together({partition(1)});
  ASSERT_TRUE(pins);
  EXPECT_EQ(s.read(pins->front(), 1000), expected);
  EXPECT_EQ(s.read(pins->front(), 1000, true), expected);
}

TEST(Pin, reports_a_flushed_memtable_once_however_many_pins_keep_it) {
  constexpr size_t kValueBytes = 900;
  Pinning s;
  for (int i = 0; i < 10; i++) s.put("k" + std::to_string(i), std::string(kValueBytes, 'x'));
  auto first = s.engine->pins().pin_together({partition(1)}), second = s.engine->pins().pin_together({partition(1)});
  ASSERT_TRUE(first && second);
  EXPECT_EQ(s.engine->status().pins, 2U);
  EXPECT_EQ(s.engine->status().pinned_bytes, 0U);
  s.settle();
  EXPECT_GT(s.engine->status().pinned_bytes, 10 * kValueBytes);
  EXPECT_LT(s.engine->status().pinned_bytes, 20 * kValueBytes);
  first->clear();
  second->clear();
  EXPECT_EQ(s.engine->status().pins, 0U);
  EXPECT_EQ(s.engine->status().pinned_bytes, 0U);
}

}  // namespace
}  // namespace cantle::store
