#include "lib/model/map/table_config.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <set>

#include "lib/base/bytes.h"
#include "lib/model/expiry.h"
#include "lib/model/map/compression.h"
#include "lib/model/map/hash_slots.h"
#include "lib/model/map/redis_format.h"
#include "lib/model/map/scale_options.h"
#include "lib/model/restore_marker.h"
#include "lib/model/timeline.h"

namespace cantle::model {
namespace {

constexpr std::string_view kOptionPrefix = "option.";
constexpr size_t kConfigMax = 100000;     // bytes
constexpr size_t kOptionValueMax = 4096;  // bytes; a METADATA file cannot hold more
constexpr size_t kMembersMax = 99;
constexpr std::array<std::string_view, 10> kKeyspaceNames = {"range",   "hash",    "space:1", "space:2", "space:3",
                                                             "space:4", "space:5", "space:6", "space:7", "space:8"};

base::Result<uint64_t> parse_number(std::string_view text) {
  uint64_t n = 0;
  const auto r = std::from_chars(text.data(), text.data() + text.size(), n);
  if (r.ec != std::errc{} || r.ptr != text.data() + text.size() || text.empty())
    return base::fail(base::Code::invalid, "not a number: " + std::string(text));
  return n;
}

base::Status parse_servers(std::string_view text, std::vector<ServerId>* out) {
  std::set<std::string_view> seen;
  while (!text.empty()) {
    const auto end = std::min(text.find(' '), text.size());
    const auto name = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    if (name.empty()) continue;
    TRY(validate_server_id(name));
    if (!seen.insert(name).second) return base::fail(base::Code::invalid, std::string(name) + " is listed twice");
    out->push_back({std::string(name)});
  }
  if (out->empty() || out->size() > kMembersMax)
    return base::fail(base::Code::invalid,
                      "a table must have 1 to " + std::to_string(kMembersMax) + " metadata servers");
  return base::ok();
}

base::Status set_field(TableConfig& c, std::string_view key, std::string_view value, bool* known) {
  *known = true;
  if (key == "table_uuid") {
    TRY_ASSIGN(c.table_uuid, parse_id<TableUuid>(value));
  } else if (key == "keyspace") {
    TRY_ASSIGN(c.keyspace, parse_keyspace(value));
  } else if (key == "replication") {
    if (value != "push" && value != "quorum") return base::fail(base::Code::invalid, "must be push or quorum");
    c.replication = value == "quorum" ? Replication::quorum : Replication::push;
  } else if (key == "replicas") {
    TRY_ASSIGN(const auto n, parse_number(value));
    if (n == 0 || n > 1000) return base::fail(base::Code::invalid, "out of range (1 to 1000)");
    c.replicas = static_cast<uint32_t>(n);
  } else if (key == "metadata_txnid") {
    TRY_ASSIGN(c.metadata_txnid, parse_id<TxnId>(value));
  } else if (key == "metadata_txnseq") {
    TRY_ASSIGN(c.metadata_txnseq.value, parse_number(value));
  } else if (key == "metadata_hash") {
    TRY_ASSIGN(c.metadata_hash, base::from_hex(value));
    if (c.metadata_hash.size() != 32) return base::fail(base::Code::invalid, "a hash must have 64 hex digits");
  } else if (key == "metadata_servers") {
    TRY(parse_servers(value, &c.metadata_servers));
  } else if (key == "state") {
    if (value != "active" && value != "dropped") return base::fail(base::Code::invalid, "must be active or dropped");
    c.dropped = value == "dropped";
  } else if (key == "regions_behind") {
    c.regions_behind = value == "yes";
  } else if (key == "writer") {
    c.writer = value;
  } else if (key.starts_with(kOptionPrefix)) {
    c.options[std::string(key.substr(kOptionPrefix.size()))] = value;
  } else {
    *known = false;
  }
  return base::ok();
}

}  // namespace

std::string to_text(const TableConfig& c) {
  std::string out;
  const auto line = [&](std::string_view key, std::string_view value) {
    out.append(key).append(": ").append(value).append("\n");
  };
  std::string servers;
  for (const auto& s : c.metadata_servers) servers += (servers.empty() ? "" : " ") + s.name;
  line("table_uuid", to_string(c.table_uuid));
  line("keyspace", to_string(c.keyspace));
  line("replication", to_string(c.replication));
  line("replicas", std::to_string(c.replicas));
  line("metadata_txnid", to_string(c.metadata_txnid));
  line("metadata_txnseq", to_string(c.metadata_txnseq));
  line("metadata_hash", base::to_hex(c.metadata_hash));
  line("metadata_servers", servers);
  line("state", c.dropped ? "dropped" : "active");
  if (c.regions_behind) line("regions_behind", "yes");
  if (!c.writer.empty()) line("writer", c.writer);
  for (const auto& [name, value] : c.options) line(std::string(kOptionPrefix) + name, value);
  for (const auto& [key, value] : c.others) line(key, value);
  return out;
}

base::Result<TableConfig> parse_table_config(std::string_view text) {
  if (text.size() > kConfigMax)
    return base::fail(base::Code::too_large,
                      "TableConfig is too long (limit " + std::to_string(kConfigMax) + " bytes)");
  TableConfig c;
  std::set<std::string, std::less<>> seen;
  while (!text.empty()) {
    const auto end = std::min(text.find('\n'), text.size());
    const auto row = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    if (row.empty()) continue;
    const auto colon = row.find(':');
    if (colon == std::string_view::npos || colon == 0)
      return base::fail(base::Code::invalid, "TableConfig: not a `key: value` line: " + base::escape(row));
    const auto key = row.substr(0, colon);
    auto value = row.substr(colon + 1);
    if (value.starts_with(' ')) value.remove_prefix(1);
    if (!seen.insert(std::string(key)).second)
      return base::fail(base::Code::invalid, "TableConfig: duplicate key " + std::string(key));
    bool known = false;
    if (auto set = set_field(c, key, value, &known); !set)
      return base::fail(std::move(set).error().wrap("TableConfig: " + std::string(key)));
    if (!known) c.others.emplace(key, value);
  }
  for (const std::string_view key : {"table_uuid", "keyspace", "replication", "replicas", "metadata_txnid",
                                     "metadata_txnseq", "metadata_hash", "metadata_servers"})
    if (!seen.contains(key)) return base::fail(base::Code::invalid, "TableConfig: " + std::string(key) + " is missing");
  return c;
}

void set_current(TableConfig& config, const Metadata& file, std::string hash) {
  config.table_uuid = file.table;
  config.keyspace = file.keyspace;
  config.replication = file.replication;
  config.replicas = file.replicas;
  config.metadata_txnid = file.txnid;
  config.metadata_txnseq = file.txnseq;
  config.metadata_hash = std::move(hash);
  config.dropped = file.dropped;
  config.options = file.options;
  if (const auto timeline = timeline_of(file); timeline.value != 0)
    config.others[kTimelineSetting] = to_string(timeline);
}

bool is_member(const TableConfig& config, const ServerId& server) {
  return std::find(config.metadata_servers.begin(), config.metadata_servers.end(), server) !=
         config.metadata_servers.end();
}

namespace {
constexpr std::array<std::string_view, 3> kWriteLevels = {"one", "majority", "all"};
constexpr std::array<std::string_view, 2> kPipelines = {"chain", "star"};
constexpr std::array<std::string_view, 2> kReadLevels = {"one", "majority"};
constexpr std::array<std::string_view, 3> kHashFunctions = {"murmur3", "xxhash", kSlotsHash};
constexpr std::array<std::string_view, 3> kPlacements = {"spread", "ring", kCopysetsValue};
constexpr std::array<std::string_view, 4> kRedisFormats = {kRedisPlainValue, kRedisUpgradingValue, kRedisPagedValue,
                                                           kRedisSmallWritesValue};
constexpr std::array<std::string_view, 2> kCompressions = {kCompressionZstd, kCompressionNone};
constexpr std::array kOptions = {
    OptionRule{"read_level", "majority", "default consistency level for reads", kReadLevels},
    OptionRule{"pipeline", "chain",
               "how a quorum table replicates blocks: along a chain, or from the leader to each follower", kPipelines},
    OptionRule{"write_level", "majority", "default consistency level for writes", kWriteLevels},
    OptionRule{"move_copies", "256", "replicas that are copied at the same time during moves", {}, 2, 1, 4096},
    OptionRule{"move_rate", "64M", "bytes per second that each server sends to new replicas (0: no limit)", {}, 2},
    OptionRule{"placement", "spread", "how routegen chooses the followers of a partition", kPlacements, 2},
    OptionRule{"hash", "murmur3", "hash function of a hash table, fixed at creation", kHashFunctions, 2},
    OptionRule{"split_bytes", "1G", "size above which splitter auto splits a partition (0: no limit)", {}, 2},
    OptionRule{kSplitBytesMaxOption, "0", "limit up to which that size grows with the table", {}, kScaleFormat},
    OptionRule{kBucketsPerServerOption, "0", "buckets that it keeps for each server", {}, kScaleFormat, 0, 64},
    OptionRule{"split_writes", "0", "writes per second above which it splits a partition (0: no limit)", {}, 2},
    OptionRule{"split_cooldown", "300", "seconds that it waits before and after a merge", {}, 2, 0, 604800},
    OptionRule{"group", "", "distribution group whose split points and servers the table shares", {}, 4},
    OptionRule{"group_rank", "1000000", "order in the group; the lowest is the primary", {}, 4, 0, UINT32_MAX},
    OptionRule{"min_partitions", "1", "partition count below which it does not merge", {}, 2, 1},
    OptionRule{
        "tombstone_grace", "86400", "seconds for which tombstones are kept at least (0: forever)", {}, 3, 0, 315360000},
    OptionRule{
        "ttl", "never", "time to live of records that are written without one", {}, kTtlFormat, 0, kTtlMaxMs, true},
    OptionRule{kLeaderRacksOption, "", "comma-separated racks whose servers should lead the table", {}, kLimitsFormat},
    OptionRule{kMaxBytesOption, "0", "size at which the table accepts only deletes (0: no limit)", {}, kLimitsFormat},
    OptionRule{
        kMaxRateOption, "0", "requests per second on each server (0: no limit)", {}, kLimitsFormat, 0, 1'000'000'000},
    OptionRule{kCompressionOption, kCompressionZstd, "compression of stored values", kCompressions, kCompressionFormat},
    OptionRule{kRedisFormatOption, kRedisPlainValue, "storage format of respgate", kRedisFormats, kRedisClusterFormat},
    OptionRule{kRestoringOption, "", "set by partc restore while the table is incomplete", {}, kRestoringFormat},
};

std::optional<uint64_t> parse_scaled(std::string_view text) {
  const auto digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const auto number = parse_number(text.substr(0, digits));
  const auto suffix = text.substr(digits);
  if (!number) return std::nullopt;
  if (suffix.empty()) return *number;
  const auto unit = std::string_view("KMGT").find(suffix.front());
  if (unit == std::string_view::npos || (suffix.size() > 1 && suffix.substr(1) != "iB")) return std::nullopt;
  const auto shift = 10 * (unit + 1);
  if (*number > UINT64_MAX >> shift) return std::nullopt;
  return *number << shift;
}

base::Status validate_duration(const OptionRule& rule, std::string_view value) {
  auto ms = parse_ttl(value);
  // The option is stored as text, and earlier releases read any other form as "never".
  const auto unit = value.substr(std::min(value.find_first_not_of("0123456789."), value.size()));
  if (ms && *ms > 0 && unit.size() > 1 && unit != "ms")
    ms = base::fail(base::Code::invalid, "use a single unit: " + (*ms % 1000 == 0 ? std::to_string(*ms / 1000) + "s"
                                                                                  : std::to_string(*ms) + "ms"));
  if (ms) return base::ok();
  auto error = std::move(ms).error().wrap("option " + std::string(rule.name));
  error.detail = "options";
  return base::fail(std::move(error));
}

base::Status validate_group(std::string_view name) {
  if (validate_table_name(name)) return base::ok();
  base::Error error(base::Code::invalid,
                    "a group name must match [a-z][a-z0-9_-]{0,62}, not '" + base::escape(name) + "'");
  error.detail = "options";
  return base::fail(std::move(error));
}

std::vector<std::string> split_racks(std::string_view list) {
  std::vector<std::string> racks(1);
  for (const char c : list) {
    if (c == ',')
      racks.emplace_back();
    else
      racks.back() += c;
  }
  return racks;
}

base::Status validate_rack_list(std::string_view list) {
  constexpr size_t kListMax = 1024;
  const auto racks = split_racks(list);
  const std::set<std::string> distinct(racks.begin(), racks.end());
  const bool printable = std::all_of(list.begin(), list.end(), [](char c) { return c > ' ' && c <= '~' && c != '%'; });
  if (printable && list.size() <= kListMax && distinct.size() == racks.size() && !distinct.contains(""))
    return base::ok();
  base::Error error(base::Code::invalid,
                    "option leader_racks must be distinct rack names separated by commas, in at most " +
                        std::to_string(kListMax) + " ASCII characters without spaces or '%', not '" +
                        base::escape(list.substr(0, kListMax)) + "'");
  error.detail = "options";
  return base::fail(std::move(error));
}

base::Status value_too_long(std::string_view name) {
  base::Error error(base::Code::invalid, "option " + std::string(name) + ": the value is too long (limit " +
                                             std::to_string(kOptionValueMax) + " bytes); shorten it");
  error.detail = "options";
  return base::fail(std::move(error));
}

base::Status validate_number(const OptionRule& rule, std::string_view value) {
  if (const auto n = parse_scaled(value); n && *n >= rule.min && *n <= rule.max) return base::ok();
  const auto range = rule.max == UINT64_MAX ? "of at least " + std::to_string(rule.min)
                                            : "from " + std::to_string(rule.min) + " to " + std::to_string(rule.max);
  base::Error error(base::Code::invalid, "option " + std::string(rule.name) + " must be a whole number " + range +
                                             " (suffix K, M, G or T allowed), not " + base::escape(value));
  error.detail = "options";
  return base::fail(std::move(error));
}
}  // namespace

std::span<const OptionRule> option_rules() { return kOptions; }

base::Status validate_option(std::string_view name, std::string_view value) {
  for (const auto& rule : kOptions) {
    if (rule.name != name) continue;
    if (name == "group") return validate_group(value);
    if (name == kLeaderRacksOption) return validate_rack_list(value);
    if (name == kRestoringOption && !parse_restore_marker(value))
      return base::fail(base::Code::invalid, "option restoring is set by partc restore, and can only be unset");
    if (name == kRestoringOption) return base::ok();
    if (value.size() > kOptionValueMax) return value_too_long(name);
    if (rule.duration) return validate_duration(rule, value);
    if (rule.values.empty()) return validate_number(rule, value);
    if (std::find(rule.values.begin(), rule.values.end(), value) != rule.values.end()) return base::ok();
    std::string text = "option " + std::string(name) + " must be one of";
    for (const auto v : rule.values) text.append(" ").append(v);
    base::Error error(base::Code::invalid, text + ", not " + base::escape(value));
    error.detail = "options";
    return base::fail(std::move(error));
  }
  base::Error error(base::Code::invalid, "unknown table option " + base::escape(name) + "; see zkctl table show");
  error.detail = "options";
  return base::fail(std::move(error));
}

std::string default_option(std::string_view name) {
  for (const auto& rule : kOptions)
    if (rule.name == name) return std::string(rule.fallback);
  return {};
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

uint32_t option_format(std::string_view name) {
  if (is_system_setting(name)) return kTimelineFormat;
  for (const auto& rule : kOptions)
    if (rule.name == name) return rule.format;
  return kFormatMin;
}

std::string_view to_string(Keyspace keyspace) {
  const size_t index = static_cast<size_t>(keyspace) - 1;
  return index < kKeyspaceNames.size() ? kKeyspaceNames[index] : kKeyspaceNames.front();
}

base::Result<Keyspace> parse_keyspace(std::string_view name) {
  for (size_t i = 0; i < kKeyspaceNames.size(); i++)
    if (kKeyspaceNames[i] == name) return static_cast<Keyspace>(i + 1);
  return base::fail(base::Code::invalid, "must be range, hash, or space:N with 1 to 8 dimensions");
}

std::string_view to_string(Replication replication) { return replication == Replication::quorum ? "quorum" : "push"; }

}  // namespace cantle::model
