// Resolves the name of a partition on a command line; see "Partition names" in cantle(7).
//
// A full ID, #REGION and, in a spatial table, point:X,Y mean the same to every caller. Other words are shorthands,
// which splitter and zkctl read differently.
//
// Invariants
//   * A region number that the table has ever used is never read as the start of an ID.
//   * A shorthand that could also mean another partition comes with a hint.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::model {

enum class PartitionShorthand : uint8_t {
  number,  // a region number, the start of an ID, or key:KEY
  key,     // a key, even if it looks like one of those
};

struct NamedPartition {
  const Partition* partition = nullptr;  // points into the map; never null
  std::optional<std::string> key{};      // if the name was read as a key
  std::string hint{};                    // for the user; may be empty
};

// Parses "2" or "#2".
std::optional<Region> parse_region_number(std::string_view word);

// Errors: usage, not_found, and conflict for the ID of a partition that was split or merged.
base::Result<NamedPartition> resolve_partition_name(const Metadata& map, const std::string& word,
                                                    PartitionShorthand shorthand);

}  // namespace cantle::model
