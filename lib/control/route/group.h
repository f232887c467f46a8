// Distribution groups: tables that share split points and servers.
//
// The table with the lowest group_rank is the group's primary. Tools change only its map, and the metadata servers
// bring each secondary table to the same layout.
//
// Invariants
//   * The next step depends only on the two maps and the live servers, so nothing has to be recovered after a crash.
//   * A secondary copies a split or merge once the primary has finished it. An aborted one never reaches it.
//   * A secondary moves towards the primary's target, at the same time as the primary.
#pragma once

#include <set>

#include "lib/common/model/map/operation.h"

namespace cantle::route {

constexpr const char* kGroupOption = "group";
constexpr const char* kGroupRankOption = "group_rank";
constexpr size_t kGroupReshapesMax = 16;  // splits and merges at a time, per secondary

// A table's place in its group. The primary sorts first.
struct GroupMember {
  std::string group;  // empty: none
  uint64_t rank = 0;
  std::string table;
  auto operator<=>(const GroupMember&) const = default;  // NOLINT(modernize-use-nullptr): false positive
};
GroupMember group_member(const std::string& table, const std::map<std::string, std::string>& options);
inline GroupMember group_member(const model::Metadata& map) { return group_member(map.name, map.options); }

using Maps = std::vector<std::shared_ptr<const model::Metadata>>;
// The primary of `map` among `tables`; null unless `map` is a secondary.
const model::Metadata* primary_of(const model::Metadata& map, const Maps& tables);

// True for the table options that control the layout, which secondaries copy.
bool is_layout_option(std::string_view name);

// conflict: `table` cannot have the primary's keyspace or replica count.
base::Status check_fits(const model::Metadata& primary, const model::Metadata& table);
// The rank for a table that joins `members`, which are in order.
std::string next_group_rank(const Maps& members);
// Gives a new table the layout of `members`, which are in order and not empty.
base::Status join_group(model::ops::CreateTable& create, const Maps& members, base::Random& random);

// One transaction for the secondary. Empty if it has the primary's layout, or has to wait.
std::vector<model::Operation> next_group_step(const model::Metadata& primary, const model::Metadata& secondary,
                                              const std::set<model::ServerId>& live, base::Random& random);
// The secondary's partitions that overlap `keys` and do not yet have the primary's bounds and target servers.
size_t partitions_behind(const model::Metadata& primary, const model::Metadata& secondary,
                         const model::Interval& keys = {});

}  // namespace cantle::route
