// Runs every row of the option table through validation, the map operations and the format rules.
#include "lib/common/model/map/table_options.h"

#include <gtest/gtest.h>

#include <array>

#include "lib/common/model/map/table_config.h"
#include "lib/common/model/timeline.h"
#include "test/support/random_table.h"

namespace cantle::model {
namespace {

using ValueKind = OptionValues::Kind;

std::vector<std::string> valid_values(const TableOption& row) {
  const auto& values = row.values;
  if (values.kind == ValueKind::choice) return {values.choices.begin(), values.choices.end()};
  if (values.kind == ValueKind::ttl) return {"never", "30s"};
  if (values.kind == ValueKind::text) return {values.check_text("name") ? "name" : "1-2-3"};
  return {std::to_string(values.min), std::to_string(values.max)};
}

class EachTableOption : public testing::TestWithParam<TableOption> {
 protected:
  ops::CreateTable creation(const std::string& value, Replication replication) {
    auto create = std::get<ops::CreateTable>(table_.create()[0]);
    create.keyspace = Keyspace::hash;
    create.replication = replication;
    create.options = {{"hash", "murmur3"}};
    create.options[name_] = value;
    return create;
  }
  base::Result<Metadata> commit(const Metadata* before, const Operation& operation) {
    const std::vector operations{operation};
    return model::apply(before, operations, table_.context());
  }

  const TableOption& row_ = GetParam();
  const std::string name_{row_.name};
  test::RandomTable table_{3};
};

TEST_P(EachTableOption, IsDeclaredOnceWithHelpAndAKnownFormat) {
  EXPECT_EQ(std::ranges::count(table_options(), row_.name, &TableOption::name), 1);
  EXPECT_FALSE(row_.help.empty());
  EXPECT_NE(options_help().find("  " + name_ + " "), std::string::npos);
  EXPECT_LE(std::max(row_.format.number, row_.extras.newer_format.number), kFormatMax);
  EXPECT_TRUE(row_.extras.shown_with.empty() || find_option(row_.extras.shown_with) != nullptr);
  EXPECT_TRUE(row_.extras.newer_value.empty() || validate_option(name_, row_.extras.newer_value));
}

TEST_P(EachTableOption, AcceptsOnlyItsValues) {
  EXPECT_EQ(validate_option(name_, row_.fallback).has_value(), !row_.fallback.empty());
  for (const auto& value : valid_values(row_)) EXPECT_TRUE(validate_option(name_, value)) << value;
  std::vector<std::string> invalid{"not valid", std::string(5000, '0') + "1"};
  if (row_.values.min > 0) invalid.push_back(std::to_string(row_.values.min - 1));
  if (row_.values.max < UINT64_MAX) invalid.push_back(std::to_string(row_.values.max + 1));
  for (const auto& value : invalid) EXPECT_FALSE(validate_option(name_, value)) << value.substr(0, 20);
}

TEST_P(EachTableOption, RecordsItsFormatWhereDeclared) {
  for (const auto& value : valid_values(row_)) {
    SCOPED_TRACE(value);
    const auto format = value == row_.extras.newer_value ? row_.extras.newer_format : row_.format;
    const bool needs_push = !option_conflict(Replication::quorum, name_, value).empty();
    const auto create = creation(value, needs_push ? Replication::push : Replication::quorum);
    const auto with_hash = [](uint32_t number) { return std::max(number, 2U); };
    EXPECT_EQ(format_needed(create), with_hash(format.number));
    const auto map = commit(nullptr, create);
    ASSERT_TRUE(map) << map.error().text;
    EXPECT_EQ(option(*map, name_), value);
    EXPECT_EQ(server_format(*map), format.scope >= FormatScope::servers ? with_hash(format.number) : map->format);
    if (name_ == "redis_format") continue;  // see redis_format_test.cc
    EXPECT_EQ(map->format, with_hash(format.scope == FormatScope::map ? format.number : kFormatMin));
  }
}

TEST_P(EachTableOption, CanBeSetAndUnsetUnlessItConflicts) {
  const auto& before = table_.current();  // a push table with a range keyspace
  const bool needs_other_table = row_.extras.needs_hash_keyspace || name_ == "hash" || name_ == "redis_format";
  for (const auto& value : valid_values(row_)) {
    const auto set = commit(&before, ops::SetOption{name_, value});
    ASSERT_EQ(set.has_value(), !needs_other_table && option_conflict(Replication::push, name_, value).empty()) << value;
    if (!set) continue;
    EXPECT_EQ(option(*set, name_), value);
    const auto unset = commit(&*set, ops::SetOption{name_, std::nullopt});
    ASSERT_TRUE(unset) << unset.error().text;
    EXPECT_EQ(unset->options, before.options);
  }
}

INSTANTIATE_TEST_SUITE_P(Rows, EachTableOption, testing::ValuesIn(table_options().begin(), table_options().end()),
                         [](const auto& each) { return std::string(each.param.name); });

// Clusters of several releases must agree on these, so a released row cannot change.
TEST(TableOptions, ReleasedOptionsKeepTheirFormatAndInheritance) {
  const std::pair<const char*, const char*> released[] = {{"read_level", "1 map mirror restore"},
                                                          {"pipeline", "1 map restore"},
                                                          {"write_level", "1 map mirror restore"},
                                                          {"move_copies", "2 map group restore"},
                                                          {"move_rate", "2 map group restore"},
                                                          {"placement", "2 map group restore"},
                                                          {"hash", "2 map restore"},
                                                          {"split_bytes", "2 map group mirror restore"},
                                                          {"split_bytes_max", "8 servers group mirror restore"},
                                                          {"buckets_per_server", "8 servers group mirror restore"},
                                                          {"split_writes", "2 map group mirror restore"},
                                                          {"split_cooldown", "2 map group mirror restore"},
                                                          {"group", "4 map restore"},
                                                          {"group_rank", "4 map restore"},
                                                          {"min_partitions", "2 map group mirror restore"},
                                                          {"tombstone_grace", "3 map mirror restore"},
                                                          {"ttl", "4 map mirror restore"},
                                                          {"leader_racks", "6 change restore"},
                                                          {"max_bytes", "6 change mirror restore"},
                                                          {"max_rate", "6 change mirror restore"},
                                                          {"compression", "7 change mirror restore"},
                                                          {"redis_format", "6 change mirror restore"},
                                                          {"restoring", "5 change mirror"}};
  for (const auto& [name, expected] : released) {
    const auto* row = find_option(name);
    ASSERT_NE(row, nullptr) << name;
    auto text = std::to_string(required_format(name, "", FormatScope::change));
    text += std::array{" change", " servers", " map"}[static_cast<size_t>(row->format.scope)];
    if (is_inherited(name, OptionInheritance::group)) text += " group";
    if (is_inherited(name, OptionInheritance::mirror)) text += " mirror";
    if (is_inherited(name, OptionInheritance::restore)) text += " restore";
    EXPECT_EQ(text, expected) << name;
  }
  EXPECT_EQ(required_format("placement", "copysets", FormatScope::servers), 8U);
  EXPECT_EQ(required_format("hash", "slots", FormatScope::map), 8U);
  EXPECT_EQ(required_format("redis_format", "4", FormatScope::map), 9U);
}

}  // namespace
}  // namespace cantle::model
