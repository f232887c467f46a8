#include "cmd/partd/quorum/logic/slot_map.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>

#include "lib/common/base/random.h"

namespace cantle::proto::quorum {
namespace {

TEST(SlotMap, reuses_slots_but_never_ids) {
  base::SeededRandom random(1);
  SlotMap<int> slots;
  std::map<uint64_t, int> live;
  size_t peak = 0;
  std::vector<uint64_t> issued{0};
  for (int i = 0; i < 1000; i++) {
    const auto added = slots.add(std::make_unique<int>(i));
    ASSERT_EQ(std::ranges::count(issued, added), 0);
    issued.push_back(added);
    live[added] = i;
    peak = std::max(peak, live.size());
    EXPECT_LT(slot_index(added), peak);

    const auto id = issued[random.below(issued.size())];
    EXPECT_EQ(slots.find(id) != nullptr, live.contains(id));
    const auto taken = slots.take(id);
    EXPECT_EQ(taken ? *taken : -1, live.contains(id) ? live[id] : -1);
    live.erase(id);
    EXPECT_EQ(slots.size(), live.size());
  }
}

}  // namespace
}  // namespace cantle::proto::quorum
