#include "lib/control/copy/logic/fill_stage.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"

namespace cantle::client::fill {
namespace {

std::vector<Observed> filled_tables(base::Random& random) {
  std::vector<Observed> tables(2 + random.below(5));
  for (auto& each : tables) each = {{random.u64(), random.u64(), 0}, model::TableUuid::draw(random)};
  for (auto& each : tables) each.marker = {each.wanted.time_ms, each.wanted.source, filled_token(tables)};
  return tables;
}

TEST(FillStage, a_remaining_marker_vouches_only_for_the_tables_of_its_run) {
  for (uint64_t seed = 1; seed <= 200; seed++) {
    base::SeededRandom random(seed);
    auto tables = filled_tables(random);
    std::vector expected(tables.size(), Stage::filled);
    for (size_t i = 0, opened = 1 + random.below(tables.size() - 1); i < opened; i++) {
      tables[i].marker.reset();
      expected[i] = Stage::done;
    }
    EXPECT_EQ(stages_of(tables), expected);
    tables.front().table = model::TableUuid::draw(random);
    std::ranges::replace(expected, Stage::done, Stage::unmarked);
    EXPECT_EQ(stages_of(tables), expected);
  }
}

TEST(FillStage, the_data_identifies_a_copy_whatever_the_command) {
  base::SeededRandom random(1);
  const auto stage = [&](model::RestoreMarker found) {
    return stage_of({{5, marker_source(1, 7), 0}, model::TableUuid::draw(random), found});
  };
  EXPECT_EQ(stage({5, 7, 100}), Stage::filling);  // as release 0.5.0 writes it
  EXPECT_EQ(stage({5, marker_source(2, 7), kClaimed}), Stage::claimed);
  EXPECT_EQ(stage({6, marker_source(1, 7), 0}), Stage::foreign);
  EXPECT_EQ(stage({5, marker_source(1, 8), kFilled}), Stage::foreign);
}

}  // namespace
}  // namespace cantle::client::fill
