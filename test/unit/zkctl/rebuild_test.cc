#include <gtest/gtest.h>

#include "cmd/zkctl/rebuild/plan.h"
#include "cmd/zkctl/rebuild/voters.h"
#include "test/support/encoding.h"

namespace cantle::rebuild {
namespace {

class Rebuild : public testing::Test {
 protected:
  template <class Id>
  Id fresh() {
    return {{++last_id_}};
  }
  model::Metadata change(const model::Metadata* from, const model::Operation& op) {
    return model::apply(from, {&op, 1},
                        {fresh<model::TxnId>(), fresh<model::ChangeId>(), from ? wire::encode_file(*from).hash() : ""})
        .value();
  }
  model::Metadata create(uint32_t replicas = 1) {
    model::ops::NewPartition partition{fresh<model::PartitionId>(), {}, {}};
    for (uint32_t i = 0; i < replicas; i++)
      partition.assignments.push_back({{"p" + std::to_string(i)}, fresh<model::AssignmentId>()});
    return change(nullptr, model::ops::CreateTable{"t",
                                                   fresh<model::TableUuid>(),
                                                   model::Keyspace::range,
                                                   model::Replication::quorum,
                                                   replicas,
                                                   {},
                                                   {partition}});
  }
  model::Metadata propose(const model::Metadata& from) {
    return change(&from, model::ops::SetOption{"move_copies", std::to_string(last_id_)});
  }
  // The server knows that the first map was committed.
  static Inventory mdserver(const std::string& name, const std::vector<model::Metadata>& maps) {
    Inventory out;
    out.server = {name};
    out.role = coord::Role::mdserver;
    out.tables = {{maps[0].table, maps[0].txnseq, maps[0].txnid, {}}};
    for (const auto& map : maps) out.tables[0].maps.push_back(wire::encode_whole_map(map));
    return out;
  }
  static Inventory partd(const model::Metadata& map) {
    Inventory out;
    out.server = {"p0"};
    out.tables = {{map.table, map.txnseq, {}, {}}};
    out.replicas = {{map.table, map.find("")->assignments[0].id, {}, {5 * kEpochMargin}, true}};
    return out;
  }
  static model::TxnId current(const base::Result<Plan>& plan) { return plan.value().tables.at(0).file.map->txnid; }

 private:
  uint8_t last_id_ = 0;
};

TEST_F(Rebuild, adopts_a_single_proposal_and_asks_about_rivals) {
  const auto first = create(), a = propose(first), b = propose(first);
  std::vector servers{partd(first), mdserver("m1", {first, a})};
  EXPECT_EQ(current(make_plan(servers, {})), a.txnid);
  EXPECT_GT(make_plan(servers, {})->epoch, servers[0].replicas[0].epoch);
  servers.push_back(mdserver("m2", {first, b}));
  EXPECT_FALSE(make_plan(servers, {}));
  EXPECT_EQ(current(make_plan(servers, {{}, {a.txnid}})), a.txnid);
  servers.push_back(mdserver("m3", {b}));
  EXPECT_EQ(current(make_plan(servers, {})), b.txnid);
  EXPECT_FALSE(make_plan(servers, {{}, {a.txnid}}));
}

TEST_F(Rebuild, refuses_old_maps_unconfirmed_drops_and_mixed_clusters) {
  const auto first = create(), drop = change(&first, model::ops::DropTable{true});
  EXPECT_FALSE(make_plan({partd(propose(first)), mdserver("m1", {first})}, {}));
  std::vector servers{partd(first), mdserver("m1", {first, drop})};
  EXPECT_FALSE(make_plan(servers, {}));
  EXPECT_EQ(current(make_plan(servers, {{}, {first.txnid}})), first.txnid);
  servers[0].cluster = fresh<model::ClusterUuid>();
  EXPECT_FALSE(make_plan(servers, {{}, {first.txnid}}));
}

TEST_F(Rebuild, an_outdated_metadata_server_does_not_revive_a_dropped_table) {
  const auto old = create(), recreated = create();
  const auto plan = make_plan({partd(recreated), mdserver("m1", {old}), mdserver("m2", {recreated})}, {}).value();
  ASSERT_EQ(plan.tables.size(), 2U);
  for (const auto& table : plan.tables) EXPECT_EQ(table.dropped, table.file.map->table == old.table);
}

// Tries every combination of a lost log and three log lengths, with a move in progress.
TEST_F(Rebuild, every_majority_of_the_voters_has_the_newest_log) {
  for (const uint32_t replicas : {1U, 3U, 5U}) {
    auto partition = *create(replicas).find("");
    const auto from = partition.assignments[0].id, to = fresh<model::AssignmentId>();
    partition.assignments.push_back(
        {{"p" + std::to_string(replicas)}, to, 0, model::AssignmentState::initializing, from, {}});
    partition.moves.push_back({fresh<model::AttemptId>(), from, to, false, {}, {}});
    for (unsigned lengths = 0; lengths < 4U << 2 * replicas; lengths++) {
      const auto length = [&](const auto& replica) { return lengths >> 2 * (replica.server.name[1] - '0') & 3; };
      const auto choice = choose_voters(partition, [&](const model::Assignment& a) {
        return length(a) == 0 ? std::nullopt : std::optional(model::LogToken{{1}, {length(a)}});
      });
      unsigned newest = 0, lost = 0;
      for (const auto& a : partition.assignments) {
        newest = std::max(newest, length(a));
        lost += length(a) == 0;
      }
      ASSERT_FALSE(choice.majority_lost && lost <= replicas / 2) << lengths;
      ASSERT_NE(model::majority_of(choice.voters, [&](const auto& v) { return length(v) != 0; }), choice.majority_lost)
          << lengths;
      ASSERT_TRUE(choice.majority_lost ||
                  !model::majority_of(choice.voters, [&](const auto& v) { return length(v) < newest; }))
          << lengths;
    }
  }
}

}  // namespace
}  // namespace cantle::rebuild
