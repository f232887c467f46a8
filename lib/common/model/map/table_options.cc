#include "lib/common/model/map/table_options.h"

#include <algorithm>
#include <array>
#include <set>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/text.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/compression.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/restore_marker.h"
#include "lib/common/model/timeline.h"

namespace cantle::model {
namespace {

constexpr size_t kOptionValueMax = 4096;  // bytes; a METADATA file cannot hold more

base::Status option_error(base::Error error) {
  error.detail = "options";
  return base::fail(std::move(error));
}

base::Status invalid_option(std::string text) { return option_error({base::Code::invalid, std::move(text)}); }

base::Status validate_group(std::string_view name) {
  if (validate_table_name(name)) return base::ok();
  return invalid_option("a group name must match [a-z][a-z0-9_-]{0,62}, not '" + base::escape(name) + "'");
}

std::vector<std::string> split_racks(std::string_view list) {
  const auto racks = base::split(list, ',');
  return {racks.begin(), racks.end()};
}

base::Status validate_rack_list(std::string_view list) {
  constexpr size_t kListMax = 1024;
  const auto racks = split_racks(list);
  const std::set<std::string> distinct(racks.begin(), racks.end());
  const bool printable = std::all_of(list.begin(), list.end(), [](char c) { return c > ' ' && c <= '~' && c != '%'; });
  if (printable && list.size() <= kListMax && distinct.size() == racks.size() && !distinct.contains(""))
    return base::ok();
  return invalid_option("option leader_racks must be distinct rack names separated by commas, in at most " +
                        std::to_string(kListMax) + " ASCII characters without spaces or '%', not '" +
                        base::escape(list.substr(0, kListMax)) + "'");
}

base::Status validate_restore_marker(std::string_view value) {
  if (parse_restore_marker(value)) return base::ok();
  return base::fail(base::Code::invalid, "option restoring is set by partc restore, and can only be unset");
}

std::string_view write_level_conflict(Replication replication, std::string_view value) {
  if (replication != Replication::quorum || value != "all") return {};
  return "write_level=all needs a push table: a quorum table always commits on a majority";
}

std::string_view leader_racks_conflict(Replication replication, std::string_view value) {
  if (replication != Replication::push || value.empty()) return {};
  return "leader_racks needs a quorum table: a push table has no leaders";
}

constexpr std::string_view kWriteLevels[] = {"one", "majority", "all"};
constexpr std::string_view kPipelines[] = {"chain", "star"};
constexpr std::string_view kReadLevels[] = {"one", "majority"};
constexpr std::string_view kHashFunctions[] = {"murmur3", "xxhash", kSlotsHash};
constexpr std::string_view kPlacements[] = {"spread", "ring", kCopysetsValue};
constexpr std::string_view kRedisFormats[] = {kRedisPlainValue, kRedisUpgradingValue, "2", "3", kRedisPagedValue};
constexpr std::string_view kCompressions[] = {kCompressionZstd, kCompressionNone};

constexpr OptionValues choice_of(std::span<const std::string_view> choices) {
  return {.kind = OptionValues::Kind::choice, .choices = choices};
}
constexpr OptionValues number_in(uint64_t min, uint64_t max = UINT64_MAX) { return {.min = min, .max = max}; }
constexpr OptionValues seconds_up_to(uint64_t max) { return {.kind = OptionValues::Kind::seconds, .max = max}; }
constexpr OptionValues text_with(base::Status (*check)(std::string_view)) {
  return {.kind = OptionValues::Kind::text, .check_text = check};
}
constexpr OptionValues kAnyNumber{}, kAnyTtl{.kind = OptionValues::Kind::ttl, .max = kTtlMaxMs};

constexpr OptionFormat on_change(uint32_t format) { return {format, FormatScope::change}; }
constexpr OptionFormat on_servers(uint32_t format) { return {format, FormatScope::servers}; }
constexpr OptionFormat in_map(uint32_t format) { return {format, FormatScope::map}; }

constexpr OptionInheritance kPerTable{OptionInheritance::mirror | OptionInheritance::restore};
constexpr OptionInheritance kPerGroup{kPerTable.heirs | OptionInheritance::group};
// A standby does not follow options that depend on a site's servers and network, or that cannot be changed.
constexpr OptionInheritance kPerTableAndSite{OptionInheritance::restore};
constexpr OptionInheritance kPerGroupAndSite{OptionInheritance::restore | OptionInheritance::group};
constexpr OptionInheritance kNotRestored{OptionInheritance::mirror};

// zkctl table show lists the options in this order.
// clang-format off
constexpr TableOption kTableOptions[] = {
    {"read_level", "majority", choice_of(kReadLevels), in_map(1), kPerTable,
     "default consistency level for reads"},
    {"pipeline", "chain", choice_of(kPipelines), in_map(1), kPerTableAndSite,
     "how a quorum table replicates: along a chain, or from the leader to each follower"},
    {"write_level", "majority", choice_of(kWriteLevels), in_map(1), kPerTable,
     "default consistency level for writes", {.conflict = write_level_conflict}},
    {"move_copies", "256", number_in(1, 4096), in_map(2), kPerGroupAndSite,
     "replicas that are copied at the same time during moves"},
    {"move_rate", "64M", kAnyNumber, in_map(2), kPerGroupAndSite,
     "bytes per second that each server sends to new replicas (0: no limit)"},
    {kPlacementOption, "spread", choice_of(kPlacements), in_map(2), kPerGroupAndSite,
     "how routegen chooses the followers of a partition",
     {.newer_value = kCopysetsValue, .newer_format = on_servers(kScaleFormat)}},
    {kHashOption, "murmur3", choice_of(kHashFunctions), in_map(2), kPerTableAndSite,
     "hash function of a hash table, fixed at creation",
     {.newer_value = kSlotsHash, .newer_format = in_map(kSlotsFormat), .shown_with = kHashOption}},
    {"split_bytes", "1G", kAnyNumber, in_map(2), kPerGroup,
     "size above which splitter auto splits a partition (0: no limit)"},
    {kSplitBytesMaxOption, "0", kAnyNumber, on_servers(kScaleFormat), kPerGroup,
     "limit up to which the split size grows with the table"},
    {kBucketsPerServerOption, "0", number_in(0, 64), on_servers(kScaleFormat), kPerGroup,
     "buckets that splitter auto keeps for each server", {.needs_hash_keyspace = true}},
    {"split_writes", "0", kAnyNumber, in_map(2), kPerGroup,
     "writes per second above which splitter auto splits a partition (0: no limit)"},
    {"split_cooldown", "300", seconds_up_to(604800), in_map(2), kPerGroup,
     "seconds that splitter auto waits before and after a merge"},
    {"group", "", text_with(validate_group), in_map(4), kPerTableAndSite,
     "distribution group whose split points and servers the table shares", {.shown_with = "group"}},
    {"group_rank", "1000000", number_in(0, UINT32_MAX), in_map(4), kPerTableAndSite,
     "order in the group; the lowest is the primary", {.shown_with = "group"}},
    {"min_partitions", "1", number_in(1), in_map(2), kPerGroup,
     "partition count below which splitter auto does not merge"},
    {"tombstone_grace", "86400", seconds_up_to(315360000), in_map(3), kPerTable,
     "seconds for which tombstones are kept at least (0: forever)"},
    {"ttl", "never", kAnyTtl, in_map(kTtlFormat), kPerTable,
     "time to live of records that are written without one"},
    {kLeaderRacksOption, "", text_with(validate_rack_list), on_change(kLimitsFormat), kPerTableAndSite,
     "comma-separated racks whose servers should lead the table", {.conflict = leader_racks_conflict}},
    {kMaxBytesOption, "0", kAnyNumber, on_change(kLimitsFormat), kPerTable,
     "size at which the table accepts only deletes (0: no limit)"},
    {kMaxRateOption, "0", number_in(0, 1'000'000'000), on_change(kLimitsFormat), kPerTable,
     "requests per second on each server (0: no limit)"},
    {kCompressionOption, kCompressionZstd, choice_of(kCompressions), on_change(kCompressionFormat), kPerTable,
     "compression of stored values"},
    // Applying a paged format also records kRedisClusterFormat in the map.
    {kRedisFormatOption, kRedisPlainValue, choice_of(kRedisFormats), on_change(kRedisClusterFormat), kPerTable,
     "storage format of respgate",
     {.newer_value = kRedisPagedValue, .newer_format = in_map(kRedisFieldTtlsClusterFormat),
      .shown_with = kRedisFormatOption}},
    {kRestoringOption, "", text_with(validate_restore_marker), on_change(kRestoringFormat), kNotRestored,
     "set by partc restore while the table is incomplete", {.shown_with = kRestoringOption}},
};
// clang-format on

std::optional<uint64_t> parse_scaled(std::string_view text) {
  auto suffix = text;
  const auto parsed = base::take_integer<uint64_t>(suffix);
  if (!parsed) return std::nullopt;
  const uint64_t number = *parsed;
  if (suffix.empty()) return number;
  const auto unit = std::string_view("KMGT").find(suffix.front());
  if (unit == std::string_view::npos || (suffix.size() > 1 && suffix.substr(1) != "iB")) return std::nullopt;
  const auto shift = 10 * (unit + 1);
  if (number > UINT64_MAX >> shift) return std::nullopt;
  return number << shift;
}

base::Status validate_duration(const TableOption& row, std::string_view value) {
  auto ms = parse_ttl_option(value);
  // The option is stored as text, and earlier releases read any other form as "never".
  const auto unit = value.substr(std::min(value.find_first_not_of("0123456789."), value.size()));
  if (ms && *ms > 0 && unit.size() > 1 && unit != "ms")
    ms = base::fail(base::Code::invalid, "use a single unit: " + (*ms % 1000 == 0 ? std::to_string(*ms / 1000) + "s"
                                                                                  : std::to_string(*ms) + "ms"));
  return ms ? base::ok() : option_error(std::move(ms).error().wrap("option " + std::string(row.name)));
}

base::Status validate_number(const TableOption& row, std::string_view value) {
  const auto min = row.values.min, max = row.values.max;
  if (const auto n = parse_scaled(value); n && *n >= min && *n <= max) return base::ok();
  const auto range = max == UINT64_MAX ? "of at least " + std::to_string(min)
                                       : "from " + std::to_string(min) + " to " + std::to_string(max);
  return invalid_option("option " + std::string(row.name) + " must be a whole number " + range +
                        " (suffix K, M, G or T allowed), not " + base::escape(value));
}

base::Status validate_choice(const TableOption& row, std::string_view value) {
  if (std::ranges::count(row.values.choices, value) != 0) return base::ok();
  std::string text = "option " + std::string(row.name) + " must be one of";
  for (const auto choice : row.values.choices) text.append(" ").append(choice);
  return invalid_option(text + ", not " + base::escape(value));
}

}  // namespace

std::span<const TableOption> table_options() { return kTableOptions; }

const TableOption* find_option(std::string_view name) {
  const auto* found = std::ranges::find(kTableOptions, name, &TableOption::name);
  return found == std::end(kTableOptions) ? nullptr : found;
}

uint32_t required_format(std::string_view name, std::string_view value, FormatScope scope) {
  if (is_system_setting(name)) return scope == FormatScope::change ? kTimelineFormat : kFormatMin;
  const auto* row = find_option(name);
  if (row == nullptr) return kFormatMin;
  const auto number = [&](const OptionFormat& format) { return format.scope >= scope ? format.number : kFormatMin; };
  const auto& extras = row->extras;
  return std::max(number(row->format), value == extras.newer_value ? number(extras.newer_format) : kFormatMin);
}

bool is_inherited(std::string_view name, OptionInheritance::Heir heir) {
  const auto* row = find_option(name);
  return row != nullptr && (row->inheritance.heirs & heir) != 0;
}

std::string_view option_conflict(Replication replication, std::string_view name, std::string_view value) {
  const auto* row = find_option(name);
  return row != nullptr && row->extras.conflict != nullptr ? row->extras.conflict(replication, value) : "";
}

std::string options_help() {
  size_t width = 0;
  for (const auto& row : kTableOptions) width = std::max(width, row.name.size() + 2);
  std::string text;
  for (const auto& row : kTableOptions)
    text.append("  ").append(row.name).append(width - row.name.size(), ' ').append(row.help).append("\n");
  return text;
}

// The remaining functions are declared in table_config.h.

base::Status validate_option(std::string_view name, std::string_view value) {
  using Kind = OptionValues::Kind;
  const auto* row = find_option(name);
  if (row == nullptr) return invalid_option("unknown table option " + base::escape(name) + "; see zkctl table show");
  if (row->values.kind == Kind::text) TRY(row->values.check_text(value));
  if (value.size() > kOptionValueMax)
    return invalid_option("option " + std::string(name) + ": the value is too long (limit " +
                          std::to_string(kOptionValueMax) + " bytes); shorten it");
  if (row->values.kind == Kind::text) return base::ok();
  if (row->values.kind == Kind::ttl) return validate_duration(*row, value);
  return row->values.kind == Kind::choice ? validate_choice(*row, value) : validate_number(*row, value);
}

std::string default_option(std::string_view name) {
  const auto* row = find_option(name);
  return std::string(row != nullptr ? row->fallback : "");
}

std::string option(const Metadata& metadata, std::string_view name) {
  const auto it = metadata.options.find(std::string(name));
  return it != metadata.options.end() ? it->second : default_option(name);
}

uint64_t number_option(const Metadata& metadata, std::string_view name) {
  return parse_scaled(option(metadata, name)).value_or(0);
}

std::vector<std::string> leader_racks(const Metadata& metadata) {
  const auto it = metadata.options.find(kLeaderRacksOption);
  return it == metadata.options.end() ? std::vector<std::string>() : split_racks(it->second);
}

}  // namespace cantle::model
