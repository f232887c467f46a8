#include "lib/control/hosts/server_hosts.h"

#include <gtest/gtest.h>

namespace cantle::hosts {
namespace {

struct Row {
  std::string address, system_name, rack{};
};

// The host and rack of each server, as placement sees them.
std::string locations(const std::vector<Row>& rows) {
  std::map<model::ServerId, ServerHosts::Server> servers;
  for (const auto& row : rows)
    servers[{"p" + std::to_string(servers.size())}] = {
        coord::Role::partd, row.address.empty() ? "" : row.address + ":7410", row.system_name, row.rack};
  const ServerHosts located(servers);
  std::string text;
  for (const auto& [id, server] : servers) {
    EXPECT_TRUE(located.for_placement(id).empty() || located.for_placement(id) == located.of(id));
    text += (text.empty() ? "" : " ") + located.for_placement(id) + "/" + located.rack_of(id);
  }
  return text;
}

TEST(ServerHosts, a_host_has_the_rack_of_most_of_its_servers) {
  EXPECT_EQ(locations({{"a", "a", "r1"}, {"a", "a"}, {"b", "b"}}), "a/r1 a/r1 b/");
  EXPECT_EQ(locations({{"a", "a", "r2"}, {"a", "a", "r1"}, {"b", "b"}}), "a/r1 a/r1 b/");
  EXPECT_EQ(locations({{"a", "a", "r2"}, {"a", "a", "r1"}, {"a", "a", "r2"}, {"b", "b"}}), "a/r2 a/r2 a/r2 b/");
  EXPECT_EQ(locations({{"", "a", "r1"}, {"a", "a"}, {"b", "b"}}), "a/r1 a/r1 b/");
}

TEST(ServerHosts, the_servers_of_a_single_host_keep_their_racks) {
  EXPECT_EQ(locations({{"a", "a", "r1"}, {"a", "a", "r2"}, {"a", "a"}}), "a/r1 a/r2 a/");
}

TEST(ServerHosts, containers_that_share_an_address_share_a_host) {
  EXPECT_EQ(locations({{"a", "c1"}, {"a", "c2"}, {"b", "c3"}}), "a/ a/ b/");
  EXPECT_EQ(locations({{"10.0.0.1", "c1"}, {"10.0.0.1", "c2"}}), "10.0.0.1/ 10.0.0.1/");
}

TEST(ServerHosts, system_names_replace_a_common_loopback_address) {
  EXPECT_EQ(locations({{"127.0.0.1", "db1"}, {"127.0.0.1", "db2"}, {"", "db2"}}), "db1/ db2/ db2/");
  EXPECT_EQ(locations({{"127.0.0.1", "db1"}, {"127.0.0.1", "db1"}}), "127.0.0.1/ 127.0.0.1/");
}

TEST(ServerHosts, the_interfaces_of_one_machine_are_one_host) {
  EXPECT_EQ(locations({{"a2", "x", "r1"}, {"a1", "x"}, {"b", "y"}, {"c", "z"}}), "a1/r1 a1/r1 b/ c/");
  EXPECT_EQ(locations({{"a2", "x"}, {"a1", "x"}, {"b", "y"}, {"", "z"}}), "a1/ a1/ b/ z/");
}

TEST(ServerHosts, machines_with_a_copied_name_stay_separate) {
  EXPECT_EQ(locations({{"a", "vm"}, {"a", "vm"}, {"b", "vm"}, {"c", "vm"}, {"", "vm", "r1"}}), "a/ a/ b/ c/ /r1");
  EXPECT_EQ(locations({{"a", "vm"}, {"b", "vm"}, {"c", "z"}}), "a/ b/ c/");
  EXPECT_EQ(locations({{"a", "x", "r1"}, {"b", "x", "r2"}, {"c", "y"}, {"d", "z"}}), "a/r1 b/r2 c/ d/");
  EXPECT_EQ(locations({{"", "x", "r1"}, {"b", "x", "r2"}, {"c", "y"}}), "b/r1 b/r2 c/");
}

}  // namespace
}  // namespace cantle::hosts
