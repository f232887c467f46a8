#include <gtest/gtest.h>

#include <string>

#include "lib/common/base/random.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/version.h"

namespace cantle::model {
namespace {

// Mostly zeros, so that two of them share a long prefix.
std::string sparse_bytes(base::Random& random, size_t size) {
  std::string bytes(size, '\0');
  for (auto& c : bytes)
    if (random.chance(0.05)) c = static_cast<char>(random.u64());
  return bytes;
}

TEST(ByteOrder, server_ids_and_intervals_compare_like_strings) {
  base::SeededRandom random(1);
  for (int round = 0; round < 20000; ++round) {
    const auto a = sparse_bytes(random, random.below(30));
    const auto b = sparse_bytes(random, round % 2 == 0 ? a.size() : random.below(30));
    ASSERT_TRUE((ServerId{a} <=> ServerId{b}) == (a <=> b)) << round;
    ASSERT_EQ(ServerId{a} == ServerId{b}, a == b) << round;
    ASSERT_EQ((Interval{a, ""}.contains(b)), b >= a) << round;
    ASSERT_EQ((Interval{"", a}.contains(b)), a.empty() || b < a) << round;
  }
}

TEST(ByteOrder, versions_compare_like_their_bytes) {
  base::SeededRandom random(2);
  for (int round = 0; round < 20000; ++round) {
    const auto a = sparse_bytes(random, 20), b = sparse_bytes(random, 20);
    ASSERT_TRUE((*Version::from_bytes(a) <=> *Version::from_bytes(b)) == (a <=> b)) << round;
  }
}

}  // namespace
}  // namespace cantle::model
