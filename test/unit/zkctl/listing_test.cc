// zkctl's listings while a table is being removed, on an embedded coordination service without servers.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {
namespace {

class TableListing : public testing::Test {
 protected:
  static constexpr int kRequestsMax = 8;  // more than a listing of one table makes

  void SetUp() override {
    ASSERT_NE(::mkdtemp(directory_.data()), nullptr);
    flags_.coord = "file://" + directory_;
    tool_ = std::make_unique<Tool>(flags_);
    session_ = tool_->coord(false).value();
    for (const auto& path : tool_->at().skeleton()) ASSERT_TRUE(session_->create(path, ""));
    const coord::Format format{.cluster = model::ClusterUuid::draw(tool_->random())};
    ASSERT_TRUE(session_->create(tool_->at().format(), coord::format_text(format)));
  }
  void TearDown() override {
    tool_.reset();
    std::filesystem::remove_all(directory_);
  }

  // Nobody serves its map, so a read of the map is retried for as long as the table exists.
  void create_table() {
    model::TableConfig config;
    config.table_uuid = model::TableUuid::draw(tool_->random());
    config.metadata_txnid = model::TxnId::draw(tool_->random());
    config.metadata_txnseq.value = 1;
    config.metadata_hash.assign(32, 'h');
    config.metadata_servers = {{"m1"}};
    ASSERT_TRUE(session_->create(tool_->at().table(table_), ""));
    ASSERT_TRUE(session_->create(tool_->at().config(table_), to_text(config)));
    ASSERT_EQ(tool_->tables().value().at(0).damage, "");
    removed_ = false;
  }

  // Waits for that many round trips first, so that a test can put the removal between any two of a listing's reads.
  void remove_table_after(int requests) {
    const auto& at = tool_->at();
    if (requests > 0)
      return session_->session().sync(at.root(), [this, requests](const auto&) { remove_table_after(requests - 1); });
    session_->session().multi({coord::OpRemove{at.config(table_)}, coord::OpRemove{at.table(table_)}},
                              [this](const auto& result) { removed_ = result.has_value(); });
  }
  bool await_removal() {
    return session_->loop().run_for(std::chrono::seconds(30), [this] { return removed_; });
  }

  std::string directory_ = testing::TempDir() + "listing-XXXXXX";
  const std::string table_ = coord::table_directory("orders");
  daemon::GlobalFlags flags_;
  std::unique_ptr<Tool> tool_;
  coord::SyncSession* session_ = nullptr;
  bool removed_ = false;
};

TEST_F(TableListing, ARemovedTableIsNotReportedAsDamaged) {
  for (int requests = 0; requests < kRequestsMax; requests++) {
    create_table();
    remove_table_after(requests);
    const auto tables = tool_->tables().value();
    for (const auto& table : tables) EXPECT_EQ(table.damage, "") << "after " << requests << " requests";
    ASSERT_TRUE(await_removal());
  }
}

TEST_F(TableListing, AMissingConfigurationIsDamage) {
  ASSERT_TRUE(session_->create(tool_->at().table(table_), ""));
  EXPECT_NE(tool_->tables().value().at(0).damage, "");
}

TEST_F(TableListing, MapsSkipARemovedTable) {
  for (int requests = 0; requests < kRequestsMax; requests++) {
    create_table();
    remove_table_after(requests);
    const auto maps = tool_->maps(std::chrono::seconds(30));
    ASSERT_TRUE(maps) << maps.error().text;
    EXPECT_TRUE(maps->empty());
    ASSERT_TRUE(await_removal());
  }
}

TEST_F(TableListing, MapsFailIfAnExistingTableCannotBeRead) {
  create_table();
  const auto maps = tool_->maps(std::chrono::milliseconds(100));
  ASSERT_FALSE(maps);
  EXPECT_EQ(maps.error().code, base::Code::unavailable);
}

}  // namespace
}  // namespace cantle::zkctl
