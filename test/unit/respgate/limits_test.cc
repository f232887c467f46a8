// The shared memory budget, large commands and a wrong clock.
#include <algorithm>
#include <list>
#include <memory>

#include "cmd/respgate/txn/logic/memory_budget.h"
#include "test/unit/respgate/harness.h"

namespace cantle::respgate {
namespace {

constexpr size_t kBudgetMiB = size_t{1} << 20;

TEST(RespMemoryBudget, OneShareIsExemptAndOrdinaryOnesKeepRoom) {
  MemoryBudget budget(16 * kBudgetMiB);
  auto first = std::make_unique<MemoryBudget::Share>(budget);
  MemoryBudget::Share second(budget), third(budget), ordinary(budget);
  EXPECT_TRUE(first->resize(100 * kBudgetMiB));
  EXPECT_TRUE(second.resize(8 * kBudgetMiB));
  EXPECT_FALSE(third.resize(2 * kBudgetMiB));
  EXPECT_TRUE(ordinary.resize(kBudgetMiB));
  first.reset();
  EXPECT_FALSE(second.resize(9 * kBudgetMiB));
  EXPECT_TRUE(third.resize(100 * kBudgetMiB));
  EXPECT_EQ(budget.used(), 101 * kBudgetMiB);
}

TEST(RespMemoryBudget, StaysBoundedAndLetsEveryShareFinish) {
  struct Growing {
    std::optional<MemoryBudget::Share> share;
    size_t needed = 0, held = 0;
  };
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    base::SeededRandom random(seed);
    MemoryBudget budget(16 * kBudgetMiB);
    std::list<Growing> runs;
    while (runs.size() < 30) {
      runs.emplace_back().share.emplace(budget);
      runs.back().needed = 1 + random.below(20);
    }
    for (int round = 0; round < 30 * 21; ++round) {
      for (auto& one : runs) {
        one.held = one.share->resize((one.held + 1) * kBudgetMiB) ? one.held + 1 : 0;
        ASSERT_LE(budget.used(), (16 + 20) * kBudgetMiB) << seed;
      }
      runs.remove_if([](const Growing& one) { return one.held == one.needed; });
    }
    EXPECT_EQ(runs.size() + budget.used() + budget.queued(), 0U) << seed;
  }
}

class RespLimits : public RespHarness {
 protected:
  size_t peak_mib(const Args& args) {
    size_t peak = 0;
    store_.on_memory = [&peak](size_t bytes) {
      peak = std::max(peak, bytes);
      return true;
    };
    EXPECT_FALSE(run_command(args).aborted);
    store_.on_memory = nullptr;
    return peak / kBudgetMiB;
  }
};

TEST_F(RespLimits, RepliesAndScriptsCountUntilTheyAreFreed) {
  run({"sadd", "s", std::string(10000, 'x')});
  EXPECT_EQ(peak_mib({"srandmember", "s", "-250"}), 2U);
  EXPECT_EQ(peak_mib({"eval", "for i = 1, 5 do redis.call('srandmember', 's', -250) end", "0"}), 2U);
  EXPECT_EQ(peak_mib({"eval", "local s, t = ('x'):rep(1e4), {} for i = 1, 250 do t[i] = s end return t", "0"}), 2U);
  EXPECT_GE(peak_mib({"eval", "local s, t = ('x'):rep(1e4), {} for i = 1, 300 do t[i] = s .. i end", "0"}), 2U);
  EXPECT_EQ(peak_mib({"scard", "s"}), 0U);
}

TEST_F(RespLimits, ARunThatIsRefusedMemoryStartsAgain) {
  for (int refused = 1; refused <= 8; ++refused) {
    store_.on_memory = [left = refused](size_t) mutable { return --left != 0; };
    EXPECT_EQ(run({"eval", "redis.pcall('incr', 'n') return redis.call('incr', 'n')", "0"}).number, 2 * refused);
  }
}

TEST_F(RespLimits, ALargeCommandReadsAllItsPagesInBatches) {
  Args set{"hset", "h"}, remove{"hdel", "h"};
  for (int i = 0; i < 20000; ++i) {
    set.insert(set.end(), {std::to_string(i), std::string(1000, 'x')});
    if (i % 2 == 0) remove.push_back(std::to_string(i));
  }
  run(set);
  store_.clear_cache();
  store_.reads = 0;
  EXPECT_EQ(show(remove), "10000");
  EXPECT_LT(store_.reads, 100U);
}

TEST_F(RespLimits, RepliesUseTheServersClock) {
  for (const int64_t error : {-86'400'000, 86'400'000}) {
    store_.clock_error_ms = error;
    EXPECT_EQ(show({"time"}), "[1700000000, 0]");
    EXPECT_EQ(show_reply(exec({{"setex", "k", "60", "v"}, {"ttl", "k"}, {"expiretime", "k"}})), "[OK, 60, 1700000060]");
    EXPECT_EQ(show_reply(exec({{"ttl", "k"}, {"expiretime", "k"}})), "[60, 1700000060]");
    run({"expire", "k", "1000000000"});
    EXPECT_EQ(show({"expiretime", "k"}), "2700000000");
  }
}

}  // namespace
}  // namespace cantle::respgate
