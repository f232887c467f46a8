// The table options. Each has one row in table_options.cc, from which its validation, required cluster format,
// inheritance and help follow.
//
// To read an option, use option() or number_option() in table_config.h.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::model {

struct OptionValues {
  enum class Kind : uint8_t {
    choice,
    number,   // optionally with a binary suffix (64M, 1GiB)
    seconds,  // a number; zkctl also accepts a duration, and converts it
    ttl,      // a duration with one unit, or "never"
    text,
  };
  Kind kind = Kind::number;
  uint64_t min = 0, max = UINT64_MAX;
  std::span<const std::string_view> choices{};
  base::Status (*check_text)(std::string_view value) = nullptr;
};

// Where an option's format is recorded. Each level includes those before it.
enum class FormatScope : uint8_t {
  change,   // nowhere: the cluster must have the format when the option is changed
  servers,  // in the data directories of the table's servers; see server_format()
  map,      // also in the partition map, so older clients cannot read it even after the option is unset
};

// This and OptionInheritance have no default constructor, so that a row must declare both.
struct OptionFormat {
  constexpr OptionFormat(uint32_t cluster_format, FormatScope recorded) : number(cluster_format), scope(recorded) {}
  uint32_t number;
  FormatScope scope;
};

struct OptionInheritance {
  enum Heir : uint8_t {
    group = 1,    // the other tables of a distribution group follow the primary's value
    mirror = 2,   // a standby follows the source's value
    restore = 4,  // a table that is restored or undropped, and a new standby, start with the value
  };
  constexpr explicit OptionInheritance(unsigned all) : heirs(all) {}
  unsigned heirs;
};

struct TableOption {
  struct Extras {
    std::string_view newer_value{};  // a value that needs a later format than the option itself
    OptionFormat newer_format{kFormatMin, FormatScope::change};
    // Why a table with this replication cannot have the value. Empty if it can.
    std::string_view (*conflict)(Replication replication, std::string_view value) = nullptr;
    bool needs_hash_keyspace = false;
    std::string_view shown_with{};  // zkctl table show lists the option only if this one is set
  };

  std::string_view name;
  std::string_view fallback;  // the default; empty if there is none
  OptionValues values;
  OptionFormat format;
  OptionInheritance inheritance;
  std::string_view help;
  Extras extras{};
};

std::span<const TableOption> table_options();
const TableOption* find_option(std::string_view name);  // null if unknown

// The highest format that the setting needs in `scope` or a wider one. kFormatMin for an unknown option.
uint32_t required_format(std::string_view name, std::string_view value, FormatScope scope);
bool is_inherited(std::string_view name, OptionInheritance::Heir heir);  // false for an unknown option
// Why a table with this replication cannot have the setting. Empty if it can.
std::string_view option_conflict(Replication replication, std::string_view name, std::string_view value);
// One line for each option, for --help.
std::string options_help();

}  // namespace cantle::model
