#include <gtest/gtest.h>

#include "cmd/zkctl/hosts/host_groups.h"
#include "cmd/zkctl/hosts/tolerance.h"
#include "cmd/zkctl/page/status_page.h"

namespace cantle::zkctl {
namespace {

// Hosts db1 to db4. Table t has one partition on p1, p2 and p3, which p1 leads, and its map on m1, m2 and m3.
class HostTolerance : public testing::Test {
 protected:
  HostTolerance() {
    table_.entry.name = "t";
    table_.entry.config.emplace().metadata_servers = {{"m1"}, {"m2"}, {"m3"}};
    table_.reach.emplace_back().quorum = true;
    table_.reach[0].leader = {"p1"};
    for (const std::string n : {"1", "2", "3", "4"}) {
      o_.nodes[{"p" + n}].active.emplace().tcp = "DB" + n + ":7410";
      auto& mdserver = o_.nodes[{"m" + n}].active.emplace();
      mdserver.tcp = "db" + n + ":7400";
      mdserver.role = coord::Role::mdserver;
      auto& maps = *o_.mdservers[{"m" + n}];
      maps.tables.emplace_back().name = "t";
      maps.coord_connected = maps.tables[0].current = true;
      partd("p" + n).coord = "connected";
      partd("p" + n).ready = true;
    }
    for (uint32_t slot = 0; slot < 3; ++slot) add_replica("p" + std::to_string(slot + 1), slot);
    locate_servers(o_);
  }

  model::StatusReply& partd(const std::string& id) { return *o_.partds[{id}]; }
  std::vector<model::StatusReplica>& followers() { return partd("p1").tables[0].partitions[0].quorum->replicas; }

  void add_replica(const std::string& id, uint32_t slot) {
    auto& replica = partd(id).tables.emplace_back().partitions.emplace_back();
    replica.assignment.bytes[0] = id[1];
    replica.role = id == "p1" ? "leader" : "follower";
    replica.state = "serving";
    replica.quorum.emplace();
    if (id != "p1") followers().push_back({{id}, "joined", {}, ""});
    partition_.assignments.push_back({{id}, replica.assignment, slot, model::AssignmentState::available, {}, {}});
  }

  // The numbers of the hosts that can be stopped.
  std::string stoppable() {
    model::Metadata map;
    map.replicas = 3;
    map.partitions.push_back(partition_);
    table_.map = std::make_shared<const model::Metadata>(map);
    o_.problems.clear();
    find_tolerance(o_);
    std::string numbers;
    for (const std::string n : {"1", "2", "3", "4"}) numbers += stop_obstacle(o_, {"db" + n}).empty() ? n : "";
    EXPECT_EQ(o_.tolerance.tolerated, numbers == "1234" ? 1U : 0U);
    EXPECT_EQ(o_.problems.empty(), numbers == "1234");
    return numbers;
  }

  Overview o_;
  TableSummary& table_ = o_.tables.emplace_back();
  model::Partition partition_;
};

TEST_F(HostTolerance, a_lagging_follower_does_not_count) {
  EXPECT_EQ(stoppable(), "1234");
  followers()[0].state = "trailing";
  EXPECT_EQ(stoppable(), "24");
}

TEST_F(HostTolerance, a_member_behind_a_blocked_port_does_not_count_unless_the_other_end_stops) {
  o_.blocked_links = {{"db1", "m3", "blocked"}};
  EXPECT_EQ(stoppable(), "134");
}

TEST_F(HostTolerance, a_rack_with_a_majority_may_not_fail) {
  for (const std::string id : {"p1", "p2", "p3", "p4"}) o_.nodes[{id}].info.emplace().rack = id < "p3" ? "a" : "b";
  locate_servers(o_);
  EXPECT_EQ(stoppable(), "1234");
  EXPECT_NE(o_.tolerance.racks.at("a"), "");
  EXPECT_EQ(o_.tolerance.racks.at("b"), "");
}

TEST_F(HostTolerance, an_outdated_map_copy_does_not_count) {
  o_.mdservers.at({"m3"})->tables[0].current = false;
  EXPECT_EQ(stoppable(), "34");
}

TEST_F(HostTolerance, the_remaining_replicas_must_reach_each_other) {
  partd("p2").unreachable = {{"p3"}};
  EXPECT_EQ(stoppable(), "234");
}

TEST_F(HostTolerance, only_the_voter_of_a_moving_replica_counts) {
  add_replica("p4", 2);
  o_.partds.erase({"p4"});
  table_.voters[partition_.id] = {{"p1"}, {"p2"}, {"p3"}};
  EXPECT_EQ(stoppable(), "1234");
  table_.voters[partition_.id] = {{"p1"}, {"p2"}, {"p4"}};
  EXPECT_EQ(stoppable(), "34");
}

TEST_F(HostTolerance, a_moving_push_replica_needs_both_its_hosts) {
  table_.reach[0].quorum = false;
  add_replica("p4", 2);
  EXPECT_EQ(stoppable(), "1234");
  partd("p1").verdict.disk_full = true;
  EXPECT_EQ(stoppable(), "1");
}

TEST_F(HostTolerance, an_unreadable_map_keeps_every_host) {
  EXPECT_EQ(stop_obstacle(o_, {"db4"}), "table t (its partition map cannot be read)");
}

TEST_F(HostTolerance, a_zookeeper_observer_does_not_count) {
  o_.ensemble = hosts::find_ensemble("zk://db1,db2,db3,db4/chroot", "");
  for (auto& server : o_.ensemble.servers) server.mode = server.address.host == "db4" ? "observer" : "follower";
  EXPECT_EQ(stoppable(), "1234");
  o_.ensemble.servers[0].mode.clear();
  EXPECT_EQ(stoppable(), "14");
}

TEST_F(HostTolerance, a_joining_zookeeper_server_has_no_vote) {
  auto ensemble = hosts::find_ensemble("zk://a,b,c", "server.1=a:1:2:participant\nserver.2=b:1:2:participant");
  for (auto& server : ensemble.servers) server.mode = "follower";
  EXPECT_FALSE(route::survives_loss(hosts::ensemble_quorum(ensemble), {"a"}));
}

TEST_F(HostTolerance, the_configuration_completes_a_partial_zookeeper_url) {
  const auto ensemble = hosts::find_ensemble("zk://db1:2000",
                                             "server.1=db1:1:2:participant\n"
                                             "server.2=[::2]:1:2:participant;0.0.0.0:2002\n"
                                             "server.3=db3:1:2:participant;client3:2003\n"
                                             "server.4=db4:1:2:observer\nversion=0");
  std::string addresses;
  for (const auto& server : ensemble.servers) addresses += to_string(server.address) + " ";
  EXPECT_EQ(addresses, "db1:2000 [::2]:2002 client3:2003 ");
}

TEST_F(HostTolerance, a_host_without_a_known_address_has_its_system_name_as_text) {
  for (const char* id : {"m5", "p5"}) {
    o_.nodes[{id}].info.emplace().host = "<em>";
    o_.problems.push_back({"down", id, "", "", "", "<em>"});
  }
  locate_servers(o_);
  const auto page = status_page(o_, "c", 0);
  EXPECT_NE(page.find("host &#60;em&#62; is down: no answer from m5, p5"), std::string::npos);
  EXPECT_EQ(page.find("<em"), std::string::npos);
}

}  // namespace
}  // namespace cantle::zkctl
