#include "cmd/partd/monitoring/load_tracker.h"

#include <gtest/gtest.h>

namespace cantle::partd {
namespace {

TEST(LoadTracker, table_totals_survive_a_split_and_end_with_the_table) {
  const model::PartitionId parent{{1}}, child{{2}};
  auto held = parent;
  LoadTracker tracker([&](const model::PartitionId& id) -> std::optional<model::PartitionLoad> {
    if (id != held) return std::nullopt;
    return model::PartitionLoad{id, "t", {}, ""};
  });
  const rpc::Caller caller{};
  const auto put = [&](const model::PartitionId& id) {
    return tracker.record({"put", caller, {}, id, 30, 12, nullptr}, {});
  };
  const auto scraped = [&] {
    metrics::Scrape scrape;
    tracker.collect(scrape);
    return scrape.text();
  };

  EXPECT_EQ(put(parent), "t");
  held = child;
  tracker.prune();
  EXPECT_EQ(put(parent), "");
  EXPECT_EQ(put(child), "t");
  ASSERT_EQ(tracker.partitions().size(), 1U);
  EXPECT_EQ(tracker.partitions()[0].bytes, 42U);
  EXPECT_NE(scraped().find("{table=\"t\",kind=\"write\"} 2\n"), std::string::npos);

  held = {};
  tracker.prune();
  tracker.prune();
  EXPECT_EQ(scraped(), "");
}

}  // namespace
}  // namespace cantle::partd
