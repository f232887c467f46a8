#include "cmd/respgate/data/value.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cmath>

#include "lib/common/base/bytes.h"
#include "test/support/page_store.h"

namespace cantle::respgate {
namespace {

using namespace std::string_literals;

class StoredValue : public ::testing::Test {
 protected:
  // Returns the type letter.
  char commit(bool staged = false) {
    const auto record = store_.commit(value_, staged);
    EXPECT_EQ(store_.unreachable({top_of_record(record)}).size(), 0U);
    return is_tagged(record) ? record[tag_.size()] : '-';
  }
  template <class T>
  T& as() {
    return std::get<T>(value_);
  }

  const std::string tag_ = "\xff\xfeRESP";
  PageCache cache_{100000};
  PageStore store_{cache_};
  base::Random& random_ = store_.random;
  Value value_;
};

TEST_F(StoredValue, small_values_keep_the_flat_format) {
  const auto expect_record = [&](const std::string& record) {
    const size_t type = value_.index();
    EXPECT_EQ(store_.commit(value_), record);
    EXPECT_EQ(value_.index(), type);
    EXPECT_EQ(encode_value(value_), record);
  };
  const std::string large(300, 'x');
  value_ = "plain"s;
  expect_record("plain");
  value_ = tag_ + "H";
  expect_record(tag_ + "s" + tag_ + "H");
  value_.emplace<Hash>().set("k", "");
  expect_record(tag_ + "h\x01k\0"s);
  value_.emplace<List>().push_back("k");
  as<List>().push_front(large);
  expect_record(tag_ + "l\xac\x02" + large + "\x01k");
  value_ = Set();
  for (const char* member : {"y", "x", "z", "w"}) as<Set>().insert(member);
  expect_record(tag_ + "e\x01w\x01x\x01y\x01z");
  value_.emplace<SortedSet>().set("k", 1);
  expect_record(tag_ + "z\x01k\x08\x3f\xf0\0\0\0\0\0\0"s);
  EXPECT_TRUE(store_.trees.empty());

  for (const char* malformed : {"", "l", "l\x05x", "h\x01k", "z\x01k\x01v", "sx", "?", "H", "L12345678", "X"})
    EXPECT_EQ(std::get<std::string>(decode_value(tag_ + malformed, store_)), tag_ + malformed);
}

TEST_F(StoredValue, reads_the_documented_head_and_page_format) {
  const auto hex = [](std::string text) {
    std::erase(text, ' ');
    return base::from_hex(text).value();
  };
  // Tree 1. The member "a" is in page 2, which has tag 3. The root of the tree by score is a leaf.
  store_.records[tag_ + "p" + hex("0000000000000001 0000000000000002 0000")] =
      hex("0000000000000003 05 550d7456 61 08 3ff0000000000000");
  const auto by_member = hex("01 1c 00 1a 0000000000000002 0000000000000003 000000000001 0000000f");
  const auto head = tag_ + "Z" + hex("0000000000000001 00") + by_member + hex("00 0b 09 bff0000000000000 61 00");
  value_ = decode_value(head, store_);
  EXPECT_EQ(as<SortedSet>().score("a"), 1.0);
  EXPECT_EQ(as<SortedSet>().at(0).score, 1.0);
  EXPECT_EQ(store_.commit(value_), head);
}

TEST_F(StoredValue, a_list_moves_into_pages_and_back) {
  value_ = List();
  for (int i = 0; i < 40; ++i) as<List>().push_back(std::string(99, 'e'));
  EXPECT_EQ(commit(), 'l');
  for (int i = 40; i < 163; ++i) as<List>().push_back(std::string(99, 'e'));
  as<List>().push_back(std::string(99, 'f'));
  EXPECT_EQ(commit(), 'L');
  as<List>().erase_range(0, 60);
  EXPECT_EQ(commit(), 'L');
  as<List>().erase_range(0, 103);
  EXPECT_EQ(commit(), 'l');
  EXPECT_EQ(as<List>().at(0), std::string(99, 'f'));
}

TEST_F(StoredValue, a_value_near_the_threshold_keeps_its_form) {
  const auto refill = [&](int count) {
    as<List>().erase_range(0, UINT64_MAX);
    for (int i = 0; i < count; ++i) as<List>().push_back(std::string(99, 'e'));
    return commit();
  };
  value_ = List();
  std::string forms;
  for (const int count : {40, 41, 21, 20, 40, 10}) forms += refill(count);
  EXPECT_EQ(forms, "lLLlll");
  as<List>().push_back(std::string(7000, 'e'));
  EXPECT_EQ(commit(), 'l');
  as<List>().push_back(std::string(200, 'e'));
  EXPECT_EQ(commit(), 'L');
}

TEST_F(StoredValue, a_scan_returns_each_lasting_member_once_while_a_large_flat_set_converts_and_changes) {
  auto record = tag_ + "e";
  for (int i = 10000; i < 14000; ++i) put_sized(record, std::to_string(i));
  value_ = decode_value(record, store_);
  EXPECT_EQ(encode_value(value_), record);
  std::map<std::string, int> seen;
  uint64_t cursor = 0, steps = 0;
  do {
    cursor = as<Set>().scan(cursor, 100, [&](std::string_view member) { return ++seen[std::string(member)] > 0; });
    if (++steps < 5) continue;
    EXPECT_EQ(commit(), 'E');
    for (int i = 0; i < 100; ++i)
      if (const auto other = std::to_string(random_.below(2000)); !as<Set>().erase(other)) as<Set>().insert(other);
  } while (cursor != 0);
  EXPECT_GE(steps, 40U);
  for (int i = 10000; i < 14000; ++i) ASSERT_EQ(seen[std::to_string(i)], 1);
}

TEST_F(StoredValue, a_scan_keeps_members_with_equal_hashes_together) {
  const std::string first = "field2096381032", second = "field893991748";
  ASSERT_EQ(member_hash(first), member_hash(second));
  Hash hash;
  for (int i = 0; i < 600; ++i) hash.set(std::to_string(i), "");
  hash.set(first, "1");
  hash.set(second, "2");
  std::string values;
  const auto next = hash.scan(member_hash(first), 1, [&](std::string_view, std::string_view value) {
    values += value;
    return true;
  });
  EXPECT_EQ(values, "12");
  EXPECT_GT(next, member_hash(first));
}

TEST_F(StoredValue, a_sorted_set_matches_a_map) {
  using Ranked = std::vector<std::pair<double, std::string>>;
  const std::array special{-HUGE_VAL, -1e300, -5e-324, -0.0, 0.0, 5e-324, HUGE_VAL};
  const auto any_score = [&] {
    return random_.chance(0.3) ? special.at(random_.below(special.size()))
                               : static_cast<double>(random_.below(50)) - 25;
  };
  value_ = SortedSet();
  std::map<std::string, double> scores;
  as<SortedSet>().set("m", scores["m"]);
  std::set<char> formats{commit()};
  for (int round = 0; round < 120; ++round) {
    auto& set = as<SortedSet>();
    for (auto n = random_.below(100); n > 0; --n) {
      const auto member = std::string(random_.below(2) * 200, 'm') + std::to_string(random_.below(400));
      const double score = any_score();
      set.prefetch_changes({&member, 1}, {&score, 1});
      if (random_.chance(0.2))
        ASSERT_EQ(set.erase(member), scores.erase(member) == 1);
      else
        ASSERT_EQ(set.set(member, score), scores.insert_or_assign(member, score).second);
    }
    Ranked expected, actual;
    for (const auto& [member, score] : scores) expected.emplace_back(score, member);
    std::sort(expected.begin(), expected.end());
    set.for_each([&](std::string_view member, double score) {
      EXPECT_EQ(std::signbit(score), std::signbit(scores.at(std::string(member))));
      EXPECT_EQ(set.rank(member), actual.size());
      actual.emplace_back(score, member);
      return true;
    });
    ASSERT_EQ(actual, expected);
    const double bound = any_score();
    for (const bool or_equal : {false, true}) {
      const auto below = [&](const auto& item) { return or_equal ? item.first <= bound : item.first < bound; };
      ASSERT_EQ(set.count_below(bound, or_equal),
                static_cast<uint64_t>(std::count_if(actual.begin(), actual.end(), below)));
    }
    if (random_.chance(0.15)) {
      const uint64_t begin = random_.below(set.size() / 4 + 1), end = random_.below(set.size() * 3 / 2 + 1);
      set.erase_range(begin, end);
      for (auto i = begin; i < std::min(end, expected.size()); ++i) scores.erase(expected[i].second);
    }
    formats.insert(commit(random_.chance(0.3)));
  }
  EXPECT_TRUE(formats.contains('z') && formats.contains('Z'));
}

TEST_F(StoredValue, a_sorted_set_finds_bounds_by_name) {
  for (const int step : {0, 1}) {
    SortedSet set;
    for (int i = 100; i < 900; ++i) set.set(std::to_string(i), i * step);
    EXPECT_EQ(set.count_below_member("", true), 0U);
    EXPECT_EQ(set.count_below_member("500", false), 400U);
    EXPECT_EQ(set.count_below_member("500", true), 401U);
    EXPECT_EQ(set.count_below_member("9", false), 800U);
  }
}

TEST_F(StoredValue, a_long_string_matches_a_string) {
  std::string text(PageStore::kRecordMax, 'a');
  value_ = text;
  EXPECT_EQ(commit(), '-');
  value_ = text += 'b';
  EXPECT_EQ(commit(), 'S');
  for (int round = 0; round < 60; ++round) {
    const size_t unit = random_.chance(0.3) ? LongString::kChunkBytes : 1;
    const size_t offset = (text.size() - 100000 + random_.below(150000)) / unit * unit;
    std::string bytes(random_.below(random_.chance(0.5) ? 50000 : 10) / unit * unit, 0);
    for (char& byte : bytes) byte = static_cast<char>(random_.u64());
    as<LongString>().write(offset, bytes);
    text.resize(std::max(text.size(), offset + bytes.size()));
    text.replace(offset, bytes.size(), bytes);
    if (round % 3 == 0) commit();
    const size_t from = text.size() - random_.below(200000), length = random_.below(100000);
    ASSERT_TRUE(as<LongString>().read(from, length) == text.substr(from, length));
  }
  EXPECT_TRUE(encode_value(value_) == text);

  commit();
  as<LongString>().write(uint64_t{500} << 20, "z");
  commit();
  EXPECT_LT(store_.written.bytes, 200000U);
  EXPECT_EQ(as<LongString>().read((uint64_t{500} << 20) - 1, UINT64_MAX), "\0z"s);
}

TEST_F(StoredValue, building_and_copying_need_bounded_memory) {
  value_ = List();
  for (int i = 1; i <= 20000; ++i) {
    as<List>().push_back(std::to_string(i) + std::string(50, ' '));
    if (i % 500 != 0) continue;
    ASSERT_LT(memory_of(value_), 60000U);
    store_.erase(save_value(value_, store_.target(true), PageStore::kRecordMax).freed);
  }
  commit();
  const auto contents = encode_value(value_);
  auto copy = copy_value(value_);
  EXPECT_LT(memory_of(copy), 10000U);
  const auto head = store_.commit(copy, true);
  as<List>().erase_range(0, UINT64_MAX);
  EXPECT_EQ(store_.commit(value_), "");
  EXPECT_EQ(store_.unreachable({top_of_record(head)}).size(), 0U);
  EXPECT_TRUE(encode_value(copy) == contents);
}

}  // namespace
}  // namespace cantle::respgate
