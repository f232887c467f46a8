#include "lib/common/coord/format_survey.h"

#include <gtest/gtest.h>

namespace cantle::coord {
namespace {

FormatSurvey::Server running_server(uint32_t format, std::optional<uint32_t> replpush = std::nullopt) {
  const NodeVersion version{.software = "x", .format_max = format, .replpush_format_max = replpush};
  return {parse_version(version_text(version)).value(), NodeInfo{}};
}

TEST(FormatSurvey, a_refusal_names_every_outdated_server_that_is_not_dead) {
  FormatSurvey survey;
  survey.servers = {{{"m1"}, running_server(1)},
                    {{"p1"}, running_server(2, 2)},
                    {{"p2"}, running_server(2, 1)},
                    {{"p3"}, {std::nullopt, NodeInfo{}}}};
  EXPECT_TRUE(check_format(survey, 1));
  const auto refused = check_format(survey, 2);
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().text.find("by m1, p2 (its replpush), p3 (down);"), std::string::npos);
  for (const char* id : {"m1", "p2", "p3"}) survey.servers[{id}].info->dead = true;
  EXPECT_TRUE(check_format(survey, 2));
}

TEST(FormatSurvey, only_running_servers_delay_a_start) {
  FormatSurvey survey;
  survey.servers = {{{"m1"}, running_server(8)},
                    {{"p1"}, running_server(9, 0)},
                    {{"p2"}, running_server(9, 8)},
                    {{"p3"}, {std::nullopt, NodeInfo{}}}};
  survey.servers[{"m1"}].info->dead = true;
  const auto refused = check_running_servers(survey, 9);
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().text.find("by m1, p2 (its replpush); stop"), std::string::npos);
  for (const char* id : {"m1", "p2"}) survey.servers[{id}].version.reset();
  EXPECT_TRUE(check_running_servers(survey, 9));
}

TEST(FormatSurvey, a_replpush_that_has_not_attached_yet_is_waited_for) {
  FormatSurvey survey;
  survey.servers[{"p1"}] = running_server(2, 0);
  EXPECT_EQ(check_format(survey, 2).error().code, base::Code::unavailable);
}

TEST(FormatSurvey, a_server_that_is_down_counts_with_the_build_it_ran_last) {
  FormatSurvey survey;
  survey.cluster.cluster.bytes.fill(1);
  for (const uint32_t format : {2U, 1U}) {
    survey.servers[{"p1"}] = running_server(format);
    survey.cluster = parse_format(format_text(updated_format(survey, 1))).value();
    survey.servers[{"p1"}].version.reset();
    EXPECT_EQ(updated_format(survey, 1), survey.cluster);
    EXPECT_EQ(check_format(survey, 2).has_value(), format == 2);
  }
}

TEST(FormatSurvey, the_cluster_format_never_decreases) {
  FormatSurvey survey;
  survey.cluster.format = model::kFormatMax + 1;
  EXPECT_EQ(updated_format(survey, 1).format, model::kFormatMax + 1);
  EXPECT_EQ(check_can_join(survey.cluster).error().code, base::Code::identity);
}

}  // namespace
}  // namespace cantle::coord
