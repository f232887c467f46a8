#include <gtest/gtest.h>

#include "cmd/zkctl/undrop/sources.h"
#include "cmd/zkctl/undrop/unfinished.h"

namespace cantle::zkctl::undrop {
namespace {

Source trashed(uint8_t id, model::Interval interval, uint64_t lsn = 0, bool intact = true) {
  Source source{.server = {std::to_string(id)}, .replica = {.interval = std::move(interval), .intact = intact}};
  source.replica.assignment.bytes[0] = id;
  source.replica.applied.lsn.value = lsn;
  return source;
}

// Each range as "BEGIN-END SERVERS COVERAGE NEEDED".
std::string chosen(model::Replication replication, const std::vector<std::vector<uint8_t>>& partitions,
                   const std::vector<Source>& trash) {
  coord::DroppedTable table;
  table.definition.emplace().replication = replication;
  for (const auto& ids : partitions) {
    auto& tags = table.partitions.emplace_back();
    for (const auto id : ids) tags.push_back(coord::replica_tag(trashed(id, {}).replica.assignment));
  }
  const char* const names[] = {"all", "majority", "minority", "outdated", "none"};
  std::string text;
  for (const auto& range : choose_sources(table, trash)) {
    text.append(text.empty() ? "" : "; ")
        .append(range.interval.begin)
        .append("-")
        .append(range.interval.end)
        .append(" ");
    for (const auto& source : range.sources) text += source.server.name;
    text.append(" ")
        .append(names[static_cast<size_t>(range.coverage)])
        .append(" ")
        .append(std::to_string(range.needed));
  }
  return text;
}

constexpr auto kPush = model::Replication::push, kQuorum = model::Replication::quorum;

TEST(Undrop, ignores_replicas_that_moves_and_aborted_splits_left_behind) {
  EXPECT_EQ(chosen(kPush, {{1, 2, 3}},
                   {trashed(1, {}), trashed(2, {}), trashed(3, {}), trashed(4, {}), trashed(5, {"", "m"})}),
            "- 123 all 2");
}

TEST(Undrop, reads_the_furthest_replicas_of_a_quorum_partition) {
  EXPECT_EQ(chosen(kQuorum, {{1, 2, 3}}, {trashed(1, {}, 7), trashed(2, {}, 9), trashed(3, {}, 9)}), "- 23 all 1");
}

TEST(Undrop, rates_each_range_by_its_intact_final_replicas) {
  const model::Interval first{"", "f"}, second{"f", "m"};
  EXPECT_EQ(chosen(kPush, {{1, 2, 3}, {4, 5, 6}, {7}, {8}},
                   {trashed(1, first), trashed(2, first), trashed(4, second), trashed(5, second, 0, false),
                    trashed(9, {"f", "t"})}),
            "-f 12 majority 2; f-m 4 minority 1; m-t 9 outdated 1; t-  none 0");
  EXPECT_EQ(chosen(kQuorum, {{1}}, {}), "-  none 0");
}

TEST(Undrop, unapplied_blocks_matter_only_on_a_majority) {
  coord::DroppedTable table;
  std::vector trash{trashed(1, {}), trashed(2, {}), trashed(3, {})};
  table.definition.emplace().replication = model::Replication::quorum;
  auto& tags = table.partitions.emplace_back();
  for (const auto& source : trash) tags.push_back(coord::replica_tag(source.replica.assignment));
  trash[0].replica.unapplied = true;
  EXPECT_FALSE(choose_sources(table, trash).front().unapplied);
  trash[2].replica.unapplied = true;
  EXPECT_TRUE(choose_sources(table, trash).front().unapplied);
}

TEST(Undrop, a_span_restores_the_locks_within_its_keys_and_version) {
  using Kind = model::TxnEntryKind;
  const auto result =
      resolve_entries({}, {{"b", {.kind = Kind::write_lock}},
                           {"c", {.kind = Kind::write_lock, .version = model::quorum_version({1}, {1})}},
                           {"d", {.kind = Kind::write_lock}},
                           {"home", {.kind = Kind::decision, .locks = {{"t", {}, "a", {}, "d"}}}}});
  EXPECT_TRUE(result.committed.contains("b"));
  EXPECT_EQ(result.unresolved.size(), 2U);
}

TEST(Undrop, a_write_lock_is_restored_only_with_its_decision) {
  using Kind = model::TxnEntryKind;
  model::TableUuid own, other;
  own.bytes[0] = 1;
  other.bytes[0] = 2;
  model::AttemptId later;
  later.bytes[0] = 1;
  const auto result = resolve_entries(
      own, {{"a", {.kind = Kind::write_lock, .value = "paid"}},
            {"b", {.kind = Kind::write_lock, .attempt = later}},
            {"c", {.kind = Kind::shared_lock}},
            {"home", {.kind = Kind::decision, .locks = {{"t", own, "a"}, {"t", own, "b"}, {"u", other, "x"}}}}});
  ASSERT_EQ(result.committed.size(), 1U);
  EXPECT_EQ(result.committed.at("a").value, "paid");
  ASSERT_EQ(result.unresolved.size(), 1U);
  EXPECT_EQ(result.unresolved.front().key, "b");
  ASSERT_EQ(result.partial.size(), 1U);
  EXPECT_EQ(result.partial.front().entry.locks, (std::vector<model::TxnKey>{{"u", other, "x"}}));
}

}  // namespace
}  // namespace cantle::zkctl::undrop
