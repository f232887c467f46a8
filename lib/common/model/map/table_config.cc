#include "lib/common/model/map/table_config.h"

#include <algorithm>
#include <array>
#include <set>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/text.h"
#include "lib/common/model/timeline.h"

namespace cantle::model {
namespace {

constexpr std::string_view kOptionPrefix = "option.";
constexpr size_t kConfigMax = 100000;  // bytes
constexpr size_t kMembersMax = 99;
constexpr std::array<std::string_view, 10> kKeyspaceNames = {"range",   "hash",    "space:1", "space:2", "space:3",
                                                             "space:4", "space:5", "space:6", "space:7", "space:8"};

base::Result<uint64_t> parse_number(std::string_view text) {
  if (const auto n = base::parse_integer<uint64_t>(text)) return *n;
  return base::fail(base::Code::invalid, "not a number: " + std::string(text));
}

base::Status parse_servers(std::string_view text, std::vector<ServerId>* out) {
  std::set<std::string_view> seen;
  for (const auto name : base::split_nonempty(text, ' ')) {
    TRY(validate_server_id(name));
    if (!seen.insert(name).second) return base::fail(base::Code::invalid, std::string(name) + " is listed twice");
    out->push_back({std::string(name)});
  }
  if (out->empty() || out->size() > kMembersMax)
    return base::fail(base::Code::invalid,
                      "a table must have 1 to " + std::to_string(kMembersMax) + " metadata servers");
  return base::ok();
}

base::Status set_field(TableConfig& c, std::string_view key, std::string_view value) {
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
    c.others.emplace(key, value);
  }
  return base::ok();
}

}  // namespace

std::string to_text(const TableConfig& c) {
  std::string out;
  const auto line = [&](std::string_view key, std::string_view value) {
    out.append(key).append(": ").append(value).append("\n");
  };
  line("table_uuid", to_string(c.table_uuid));
  line("keyspace", to_string(c.keyspace));
  line("replication", to_string(c.replication));
  line("replicas", std::to_string(c.replicas));
  line("metadata_txnid", to_string(c.metadata_txnid));
  line("metadata_txnseq", to_string(c.metadata_txnseq));
  line("metadata_hash", base::to_hex(c.metadata_hash));
  line("metadata_servers", join(c.metadata_servers, " "));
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
  for (const auto row : base::split_nonempty(text, '\n')) {
    const auto colon = row.find(':');
    if (colon == std::string_view::npos || colon == 0)
      return base::fail(base::Code::invalid, "TableConfig: not a `key: value` line: " + base::escape(row));
    const auto key = row.substr(0, colon);
    auto value = row.substr(colon + 1);
    if (value.starts_with(' ')) value.remove_prefix(1);
    if (!seen.insert(std::string(key)).second)
      return base::fail(base::Code::invalid, "TableConfig: duplicate key " + std::string(key));
    if (auto set = set_field(c, key, value); !set)
      return base::fail(std::move(set).error().wrap("TableConfig: " + std::string(key)));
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
