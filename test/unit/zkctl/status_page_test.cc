#include "cmd/zkctl/page/status_page.h"

#include <gtest/gtest.h>

namespace cantle::zkctl {
namespace {

TEST(StatusPage, every_name_and_message_stays_text) {
  const std::string markup = "\"'><em>&\x1b\xff";
  Overview o;
  o.nodes[{markup}].info.emplace().rack = markup;
  o.problems.push_back({"kind", {}, {}, markup, markup});
  o.conditions.push_back({{markup}, {markup, markup, {}, markup, markup}});
  o.processes[{}]->gateways.push_back({markup + " " + markup, markup});
  auto& op = o.operations.emplace_back();
  op.table = op.what = op.detail = op.phase = op.driver = markup;
  auto& table = o.tables.emplace_back().entry;
  table.name = table.damage = markup;

  const auto page = status_page(o, markup, 0);
  EXPECT_EQ(page.find("<em"), std::string::npos);
  const std::string escaped = "&#34;&#39;&#62;&#60;em&#62;&#38;%1b%ff";
  int shown = 0;
  for (auto at = page.find(escaped); at != std::string::npos; at = page.find(escaped, at + 1)) shown++;
  EXPECT_EQ(shown, 21);
}

TEST(StatusPage, a_long_list_keeps_the_unhealthy_partitions) {
  Overview o;
  auto& table = o.tables.emplace_back();
  model::Metadata map;
  Reach healthy;
  healthy.reads = healthy.writes = model::Level::all;
  for (uint32_t region = 1; region <= 1200; region++) {
    model::Partition partition;
    partition.region = {region};
    map.partitions.push_back(partition);
    table.reach.push_back(region == 1100 ? Reach{} : healthy);
  }
  table.map = std::make_shared<const model::Metadata>(map);

  const auto page = status_page(o, "c", 0);
  EXPECT_NE(page.find("Region 1100: unavailable"), std::string::npos);
  EXPECT_EQ(page.find("Region 500:"), std::string::npos);
  EXPECT_NE(page.find("Showing 500 of 1,200."), std::string::npos);
}

}  // namespace
}  // namespace cantle::zkctl
