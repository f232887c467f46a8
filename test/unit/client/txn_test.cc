#include <string>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/txn/logic/piece_plan.h"
#include "lib/common/model/messages/txn_messages.h"
#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

class ClientTxnTest : public testing::Test {
 protected:
  using Kind = model::TxnOpKind;

  ClientTxnTest() {
    cluster.maps = {table_map(1, 1, {"", "m"})};
    cluster.other_maps["u"] = table_map(2, 1, {""});
    cluster.lsn = 5;
    cluster.on_txn = [this](const model::TxnRequest& request) -> base::Result<model::TxnReply> {
      requests.push_back(request);
      model::TxnReply reply{.committed = true};
      for (const auto& op : request.ops) {
        if (op.table == "u" && op.table_uuid != cluster.other_maps["u"]->table)
          return base::fail(base::Code::stale_route, "the table was recreated");
        if (op.op == Kind::get) reply.values.emplace_back();
      }
      return reply;
    };
  }

  static MapPtr table_map(int uuid, uint64_t txnseq, const std::vector<std::string>& borders) {
    auto map = std::make_shared<model::Metadata>(*quorum_map_of(txnseq, borders));
    map->table = *model::TableUuid::from_bytes(std::string(16, static_cast<char>(uuid)));
    std::vector<model::Partition> all(map->partitions.begin(), map->partitions.end());
    for (auto& p : all) {
      const auto id = std::string(15, static_cast<char>(uuid)) + static_cast<char>(p.region.value);
      p.id = *model::PartitionId::from_bytes(id);
    }
    map->partitions = model::Partitions(std::move(all));
    return map;
  }
  static std::vector<model::TxnOp> two(Kind kind) {
    return {{.op = kind, .table = "t", .key = "a"}, {.op = kind, .table = "u", .key = "b"}};
  }
  base::Result<model::TxnReply> txn(const std::vector<model::TxnOp>& ops, const TxnOptions& options = {}) {
    return await<model::TxnReply>(loop, 60s,
                                  [&](Done<model::TxnReply> done) { client.txn(ops, options, std::move(done)); });
  }
  model::Level level_of_session_get(const std::string& table, const std::string& key) {
    model::Level level{};
    cluster.records[key] = "v";
    cluster.on_get = [&](const model::GetRequest& request) { level = request.level; };
    EXPECT_TRUE(await<model::GetReply>(loop, 60s, [&](Done<model::GetReply> done) {
      client.get(table, key, {.level = model::Level::session}, std::move(done));
    }));
    cluster.on_get = nullptr;
    return level;
  }

  io::Loop loop;
  FakeCluster cluster{loop};
  Client client{loop, cluster, cluster, {.identity = {}, .retry = {.deadline = 30s}, .attempt = 20s}};
  std::vector<model::TxnRequest> requests;
};

TEST_F(ClientTxnTest, nothing_is_sent_beyond_the_limits_of_a_large_transaction) {
  const auto refusal = [&](size_t count, const model::TxnOp& op) {
    const auto reply = txn(std::vector(count, op));
    return reply ? "" : reply.error().text;
  };
  EXPECT_EQ(refusal(100001, {Kind::incr, "t", "k"}),
            "the transaction has 100001 increments; the limit is 100000; divide it");
  EXPECT_TRUE(refusal(3, {Kind::put, "t", "k", std::string(model::kValueMax, 'v')}).starts_with("on key "));
  EXPECT_EQ(client.counts().attempts, 0U);
  EXPECT_FALSE(model::LargeTxnSize{.keys = model::kLargeTxnKeysMax + 1}.check());
  EXPECT_FALSE(model::LargeTxnSize{.bytes = model::kLargeTxnBytesMax + 1}.check());
}

TEST_F(ClientTxnTest, every_piece_fits_in_a_request) {
  std::vector<model::TxnOp> ops{{Kind::del, "t", "home"}, {Kind::del, "t", std::string(model::kKeyMax, '!')}};
  for (int i = 0; i < 20000; i++)
    ops.push_back({Kind::put, "t", std::to_string(i), std::string(i / 4 == 2000 ? model::kValueMax : 1, 'v')});
  const auto plan = PiecePlan::make(ops, {{"t", cluster.maps.front()}}, PiecePlan::kPieceOps).value();
  size_t sent = 0;
  for (uint32_t index = 0; index < plan.count(); index++) {
    const auto piece = plan.piece(ops, index);
    EXPECT_TRUE(model::check_txn(piece)) << index;
    sent += piece.size();
  }
  EXPECT_EQ(sent, ops.size());
}

TEST_F(ClientTxnTest, the_first_transaction_is_a_batch_if_it_only_writes_to_one_partition) {
  EXPECT_TRUE(txn({{Kind::put, "t", "a", "1"}, {Kind::put, "t", "b", "2"}}).value().committed);
  EXPECT_TRUE(requests.empty());
  EXPECT_EQ(cluster.records["b"], "2");
}

TEST_F(ClientTxnTest, the_first_read_goes_to_a_coordinator_if_the_client_has_no_map) {
  EXPECT_EQ(txn({{Kind::get, "t", "a"}, {Kind::get, "t", "z"}}).value().values.size(), 2U);
  EXPECT_EQ(client.counts().direct_read_fallbacks, 1U);
  EXPECT_EQ(requests.size(), 1U);
}

TEST_F(ClientTxnTest, a_lost_reply_is_retried_with_the_same_sequence_number) {
  cluster.lost = [&](const std::string&) -> std::optional<base::Error> {
    if (requests.size() > 1) return std::nullopt;
    return base::Error(base::Code::outcome_unknown, "lost");
  };
  ASSERT_TRUE(txn(two(Kind::incr)));
  ASSERT_EQ(requests.size(), 2U);
  EXPECT_TRUE(requests[0].series.has_value());
  EXPECT_EQ(requests[0].client, requests[1].client);
  EXPECT_EQ(requests[0].series, requests[1].series);
  EXPECT_EQ(requests[0].age_ms, 0U);
  EXPECT_GT(requests[1].age_ms, 0U);
}

TEST_F(ClientTxnTest, a_read_only_transaction_has_no_sequence_number_and_no_unknown_outcome) {
  ASSERT_TRUE(txn(two(Kind::get)));
  EXPECT_FALSE(requests.at(0).series.has_value());
  cluster.lost = [](const std::string&) { return base::Error(base::Code::outcome_unknown, "lost"); };
  EXPECT_EQ(txn(two(Kind::get), {.timeout = 100ms}).error().code, base::Code::unavailable);
}

TEST_F(ClientTxnTest, unusable_tables_are_refused_before_anything_is_sent) {
  auto ops = two(Kind::put);
  EXPECT_EQ(txn(ops, {.dimensions = {{"u", 2}}}).error().text, "table u has keyspace range, so its keys take no point");
  ops[1].table = "missing";
  EXPECT_EQ(txn(ops).error().code, base::Code::no_such_table);
  cluster.other_maps["p"] = map_of(1, {""});
  ops[1].table = "p";
  EXPECT_EQ(txn(ops).error().text,
            "transactions require quorum tables; p is a push table; use a table created with zkctl table create "
            "--replication quorum");
  EXPECT_EQ(txn({}).error().code, base::Code::invalid);
  EXPECT_TRUE(requests.empty());
}

TEST_F(ClientTxnTest, a_recreated_second_table_is_refreshed) {
  ASSERT_TRUE(txn(two(Kind::put)));
  cluster.other_maps["u"] = table_map(3, 1, {""});
  ASSERT_TRUE(txn(two(Kind::put)));
  EXPECT_EQ(requests.back().ops[1].table_uuid, cluster.other_maps["u"]->table);
}

TEST_F(ClientTxnTest, the_next_session_read_of_each_affected_partition_is_linearizable) {
  ASSERT_TRUE(txn(two(Kind::put)));
  EXPECT_EQ(level_of_session_get("t", "z"), model::Level::session);
  for (const char* table : {"t", "u"}) {
    EXPECT_EQ(level_of_session_get(table, "c"), model::Level::linearizable);
    EXPECT_EQ(level_of_session_get(table, "c"), model::Level::session);
  }
}

TEST_F(ClientTxnTest, session_reads_stay_covered_across_a_split) {
  ASSERT_TRUE(txn(two(Kind::put)));
  cluster.maps.push_back(table_map(1, 2, {"", "c", "m"}));
  cluster.served_txnseq = 2;
  EXPECT_EQ(level_of_session_get("t", "d"), model::Level::linearizable);
  EXPECT_EQ(level_of_session_get("t", "a"), model::Level::linearizable);
  EXPECT_EQ(level_of_session_get("t", "a"), model::Level::session);
}

TEST(SessionGapsTest, a_read_sent_before_a_transaction_does_not_cover_it) {
  SessionGaps gaps;
  const model::PartitionId partition;
  gaps.open(partition);
  const auto gap = gaps.find(partition);
  gaps.open(partition);
  gaps.close(partition, gap);
  EXPECT_NE(gaps.find(partition), 0U);
}

}  // namespace
}  // namespace cantle::client
