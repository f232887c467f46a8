#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "cmd/zkctl/space/report.h"
#include "lib/common/model/horizon.h"

namespace cantle::zkctl::space {
namespace {

// Server p1, with one replica of push table t.
class NodeSpace : public ::testing::Test {
 protected:
  NodeSpace() {
    status.server = {"p1"};
    status.tables.emplace_back().name = "t";
    status.tables[0].partitions.emplace_back();
    usage.tables.emplace_back();
    usage.space.emplace();
    cluster.map = [this](const std::string&) {
      maps_read++;
      return map;
    };
  }
  std::string reasons() const {
    std::string all;
    for (const auto& hold : make_report(status, usage, cluster).holds)
      all += (all.empty() ? "" : " ") + hold.space + ":" + hold.reason;
    return all;
  }

  model::StatusReply status;
  model::StorageUsage usage;
  ClusterFacts cluster;
  std::shared_ptr<model::Metadata> map = std::make_shared<model::Metadata>();
  int maps_read = 0;
};

TEST_F(NodeSpace, reads_no_map_without_tombstones_or_lag) {
  EXPECT_EQ(reasons(), "");
  usage.space->journal_hold = "retention";
  EXPECT_EQ(reasons(), "journal:retention");
  EXPECT_EQ(maps_read, 0);
}

TEST_F(NodeSpace, blames_lag_only_for_push_replicas_that_hold_the_journal) {
  auto& replica = status.tables[0].partitions[0];
  replica.lag = 5000;
  usage.space->journal_hold = "snapshot";
  EXPECT_EQ(reasons(), "journal:snapshot");
  usage.space->journal_hold = "retention";
  EXPECT_EQ(reasons(), "journal:retention journal:replica-lag");
  replica.lag = 5;
  EXPECT_EQ(reasons(), "journal:retention");
  status.pusher = "missing";
  EXPECT_EQ(reasons(), "journal:retention journal:no-replpush");
  replica.quorum.emplace();
  EXPECT_EQ(reasons(), "journal:retention");
}

TEST_F(NodeSpace, explains_tombstones) {
  usage.tables[0].tombstones = 1;
  EXPECT_EQ(reasons(), "tombstones:grace");
  map->options["tombstone_grace"] = "0";
  EXPECT_EQ(reasons(), "tombstones:disabled");
  map.reset();
  EXPECT_EQ(reasons(), "tombstones:unknown");
}

TEST_F(NodeSpace, explains_trash_and_lists_each_reader_once) {
  usage.files = {{"index", "index.damaged", 1, 10}};
  usage.space->clock_confirmed = false;
  EXPECT_EQ(reasons(), "trash:discarded-index");
  usage.files[0].kind = "log";
  usage.space->long_readers = {0, 42, 0};
  EXPECT_EQ(reasons(), "trash:expiry trash:clock free-pages:reader free-pages:reader");
}

}  // namespace
}  // namespace cantle::zkctl::space
