// The coordination data and files that dropped tables and ended partitions leave behind.
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cmd/mdserver/meta/chores.h"
#include "cmd/mdserver/meta/drop_pruner.h"
#include "cmd/partd/election/drop_fence.h"
#include "lib/control/coord/dropped_table.h"
#include "test/sim/metadata/metadata_world.h"

namespace cantle::sim {
namespace {

class MetadataAging : public testing::Test {
 protected:
  static MdOptions without_faults() {
    MdOptions o;
    o.servers = o.members = 3;
    o.requesters = 1;
    o.membership = o.crashes = o.faults = o.sessions = false;
    return o;
  }
  void SetUp() override { w.set_up(); }
  void TearDown() override { EXPECT_EQ(w.violated(), ""); }
  size_t count(const std::string& path) { return children_of(w.coord().tree(), path).size(); }

  void change(const std::string& table, const model::Operation& operation) {
    model::MdChange request;
    request.table = table;
    request.change = model::ChangeId::draw(random);
    request.ops = wire::encode_operations(std::vector{operation});
    const auto reply = w.ask("m1", request);
    ASSERT_TRUE(reply) << to_string(reply.error());
  }
  void add_partd(const model::ServerId& id, bool up) {
    coord::Active active;
    active.role = coord::Role::partd;
    active.tcp = id.name;
    active.incarnation = {1};
    w.coord().set_now(w.layout().info(id), coord::info_text({}));
    if (up) w.coord().set_now(w.layout().active(id), coord::active_text(active));
  }
  // Older records have higher timelines.
  std::vector<model::TableUuid> add_drop_records(uint64_t records) {
    std::vector<model::TableUuid> tables;
    for (uint64_t i = records; i > 0; i--) {
      tables.push_back(model::TableUuid::draw(random));
      w.coord().set_now(w.layout().dropped(tables.back()),
                        coord::dropped_text({"old", {2}}) + "timeline: " + std::to_string(i) + "\n");
    }
    return tables;
  }
  size_t records_after_pruning() {
    w.scheduler().run_for(4 * meta::kPruneDropsEvery);
    return count(w.layout().dropped());
  }

  MdWorld w{1, without_faults()};
  base::SeededRandom random{56};
  Process partd{w.scheduler(), "stale", "partd"};
};

TEST_F(MetadataAging, drop_records_stay_while_a_server_needs_them) {
  for (const auto& name : children_of(w.coord().tree(), w.layout().active())) w.cluster().usages[{name}] = {};
  const auto tables = add_drop_records(1000);
  auto& usage = w.cluster().usages[{"p1"}];
  usage.tables.emplace_back().table = tables[0];
  usage.trash.emplace_back().table = tables[1];
  add_partd({"p8"}, false);
  EXPECT_EQ(records_after_pruning(), 1000U) << "p8 is down";
  add_partd({"p8"}, true);
  EXPECT_EQ(records_after_pruning(), 1000U) << "p8 does not answer";

  w.cluster().usages[{"p8"}] = {};
  EXPECT_EQ(records_after_pruning(), meta::kDropRecordsKept + 2);
  for (const auto& kept : {tables[0], tables[1], tables.back()})
    EXPECT_NE(w.coord().value(w.layout().dropped(kept)), nullptr);
  add_drop_records(100);
  EXPECT_EQ(records_after_pruning(), meta::kDropRecordsKept + 2);
  EXPECT_EQ(coord::dropped_timeline(*w.coord().value(w.layout().dropped())).value, 998U);
}

TEST_F(MetadataAging, a_table_whose_drop_record_was_pruned_is_still_fenced) {
  const auto session = w.coord().open(partd);
  ASSERT_TRUE(w.wait([&] { return session->connected(); }, 5s));
  coord::DropFence fence(*session, w.layout());
  for (const auto& table : {w.current()->table, model::TableUuid::draw(random)}) {
    std::optional<bool> passed;
    fence.check(table, "1_t", [&](const base::Status& status) { passed = status.has_value(); });
    ASSERT_TRUE(w.wait([&] { return passed.has_value(); }, 5s));
    EXPECT_EQ(passed, table == w.current()->table);
  }
}

TEST_F(MetadataAging, ended_regions_do_not_accumulate) {
  w.set_partds(false);
  for (int i = 0; i < 150; i++) {
    const auto split = model::draw_split(w.current()->partitions.front(), "m", {}, {}, random);
    ASSERT_NO_FATAL_FAILURE(change("t", split));
    ASSERT_NO_FATAL_FAILURE(change("t", model::ops::AbortSplit{split.partition, split.attempt}));
  }
  w.scheduler().run_for(3 * meta::kRegionsKeptMin);
  EXPECT_EQ(count(w.layout().regions("1_t")), w.current()->partitions.size() + meta::kEndedRegionsMax);
  EXPECT_NE(w.coord().value(w.layout().region("1_t", w.current()->partitions.front().region)), nullptr);
}

TEST_F(MetadataAging, the_maps_of_dropped_tables_do_not_accumulate) {
  for (int i = 0; i < 100; i++) {
    model::ops::CreateTable create;
    create.name = "old" + std::to_string(i);
    create.table = model::TableUuid::draw(random);
    create.replicas = 1;
    create.partitions.push_back({model::PartitionId::draw(random), {}, {{{"p9"}, model::AssignmentId::draw(random)}}});
    ASSERT_NO_FATAL_FAILURE(change(create.name, create));
    ASSERT_NO_FATAL_FAILURE(change(create.name, model::ops::DropTable{true}));
  }
  w.scheduler().run_for(20s);
  for (size_t i = 0; i < 3; i++) {
    EXPECT_LE(w.host(i).node->files().tables().size(), 1 + meta::kDroppedMapsMax);
    EXPECT_LE(w.host(i).node->service()->tables().size(), 1 + meta::kDroppedMapsMax);
    EXPECT_TRUE(w.host(i).node->files().tables().contains(w.current()->table));
  }
}

}  // namespace
}  // namespace cantle::sim
