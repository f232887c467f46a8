#include "cmd/partd/election/election_watches.h"

#include <gtest/gtest.h>

#include "test/sim/coord.h"

namespace cantle::sim {
namespace {

using partd::quorum::ElectionWatches;

// Server p0 has a replica of region 1. Server p1 holds elections.
class SimElectionWatches : public testing::Test {
 protected:
  SimElectionWatches() {
    service_.put(layout_.bell(table_), "");
    scheduler_.run_for(1s);
    session_->on_event([this](coord::Event event) {
      if (event != coord::Event::connected) return;
      governments_.connected();
      watches_.connected();
    });
    set_servers(ElectionWatches::kQueueServersMax + 1);
    add_replica({1});
    create_region({2});
  }

  void set_servers(size_t count) {
    model::Partition partition;
    partition.region = {1};
    partition.assignments.resize(count);
    for (auto& assignment : partition.assignments) assignment.server = {"p" + std::to_string(--count)};
    model::Metadata map;
    map.name = "t";
    map.partitions.put(partition);
    watches_.set_map(map);
  }

  void create_region(model::Region region) {
    service_.put(layout_.government(table_, region), "");
    service_.put(layout_.quorums(table_, region), "");
  }

  void add_replica(model::Region region) {
    create_region(region);
    watches_.add(table_, region);
    watches_.record_seen(table_, region, 0);
  }

  // Whether p0 learns of an election. It must get the vote and the new record once each, or neither.
  bool reports_election(model::Region region) {
    scheduler_.run_for(1s);
    heard_.clear();
    epoch_ = epoch_.next();
    const auto id = model::AssignmentId::draw(scheduler_.random());
    const model::Vote vote{epoch_, {{1}, {7}}, id, {"p1"}, 0, true, {5}};
    const auto succeeds = [](const auto& result) { EXPECT_TRUE(result); };
    writer_.put_vote(table_, region, vote, succeeds);
    scheduler_.run_for(100ms);
    writer_.swap(table_, region, coord::kAnyVersion, {epoch_, id, {{0, {"p1"}, id}}, "w"}, succeeds);
    scheduler_.run_for(100ms);
    if (heard_.empty()) return false;
    EXPECT_EQ(heard_, (std::vector{coord::Ring{{{region, vote}}, {}}, coord::Ring{{}, {region}}}));
    return true;
  }

  Scheduler scheduler_{1};
  CoordService service_{scheduler_};
  Process p0_{scheduler_, "p0", "partd"}, p1_{scheduler_, "p1", "partd"};
  std::unique_ptr<coord::Session> session_ = service_.open(p0_), other_session_ = service_.open(p1_);
  const coord::Layout layout_{"c"};
  const std::string table_ = coord::table_directory("t");
  coord::Governments governments_{*session_, layout_}, writer_{*other_session_, layout_};
  std::vector<coord::Ring> heard_;
  ElectionWatches watches_{
      *session_, layout_, governments_, {"p0"}, [this](const auto&, const auto& ring) { heard_.push_back(ring); }};
  model::Epoch epoch_{1};
};

TEST_F(SimElectionWatches, a_server_among_many_reads_only_its_own_partitions) {
  EXPECT_TRUE(reports_election({1}));
  EXPECT_FALSE(reports_election({2}));
  EXPECT_TRUE(reports_election({1}));
  watches_.remove(table_, {1});
  EXPECT_FALSE(reports_election({1}));
}

TEST_F(SimElectionWatches, watches_survive_an_outage_and_an_expired_session) {
  service_.outage(300ms);
  EXPECT_TRUE(reports_election({1}));
  service_.expire("p0");
  EXPECT_TRUE(reports_election({1}));
}

TEST_F(SimElectionWatches, the_method_follows_the_number_of_servers) {
  set_servers(ElectionWatches::kQueueServersMax);
  EXPECT_TRUE(reports_election({1}));
  EXPECT_TRUE(reports_election({2}));
  set_servers(ElectionWatches::kQueueServersMax + 1);
  EXPECT_TRUE(reports_election({1}));
  EXPECT_FALSE(reports_election({2}));
}

TEST_F(SimElectionWatches, a_table_with_too_many_replicas_uses_its_queue) {
  const auto last = static_cast<uint32_t>(ElectionWatches::kPathBytesMax / layout_.quorums(table_, {1}).size() / 2);
  for (uint32_t region = 3; region <= last; region++) add_replica({region});
  for (const uint32_t region : {1U, 2U, last}) EXPECT_TRUE(reports_election({region}));
}

}  // namespace
}  // namespace cantle::sim
