// The reservations of large transactions.
#include "cmd/partd/quorum/logic/reservations.h"

#include <gtest/gtest.h>

#include <array>
#include <string>

#include "lib/common/model/messages/large_txn.h"

namespace cantle::proto::quorum {
namespace {

TEST(LargeReservations, every_key_of_the_largest_transaction_is_reserved) {
  Reservations reservations;
  const auto name = [](size_t i) { return std::string(40, 'k') + std::to_string(i); };
  const auto take = [&](uint64_t id, std::string_view key) {
    return reservations.take({{}, {id, id}, {}}, std::array{key});
  };
  for (size_t i = 1; i <= model::kLargeTxnKeysMax; i++) take(1, name(i));
  EXPECT_TRUE(reservations.blocker({}, {}, name(1)));
  EXPECT_TRUE(reservations.blocker({}, {}, name(model::kLargeTxnKeysMax)));
  EXPECT_FALSE(take(2, "other"));
  EXPECT_TRUE(reservations.blocker({}, {}, "other"));
}

TEST(LargeReservations, too_many_ranges_reserve_the_partition) {
  Reservations reservations;
  for (size_t i = 0; i <= kReservedRangesMax; i++) {
    ASSERT_FALSE(reservations.blocker({}, {}, "other"));
    const auto key = std::to_string(1000 + i);
    reservations.take({{}, {1, 1}, {}}, KeyRange{{key, key + "z"}});
    ASSERT_TRUE(reservations.blocker({}, {}, key));
  }
  EXPECT_TRUE(reservations.blocker({}, {}, "other"));
}

}  // namespace
}  // namespace cantle::proto::quorum
