#include "cmd/partc/backup/manifest.h"

#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/coord/layout.h"
#include "lib/model/map/operation.h"
#include "lib/model/map/table_config.h"
#include "lib/model/record.h"
#include "lib/model/restore_marker.h"

namespace cantle::backup {
namespace {

std::string checksum_line(std::string_view text) {
  const auto sum = base::sha256(text);
  return "sha256: " + base::to_hex(std::string(sum.begin(), sum.end())) + "\n";
}

auto unsupported(const std::string& what) {
  return base::fail(base::Code::invalid, what + " is not supported by this version; use a newer partc");
}

// Searches by name, so that a new keyspace needs no change here.
template <class Enum>
base::Result<Enum> enum_field(const coord::Lines& lines, const std::string& key) {
  TRY_ASSIGN(const auto name, lines.need(key));
  for (uint8_t value = 1; value != 0; value++)
    if (model::to_string(static_cast<Enum>(value)) == name) return static_cast<Enum>(value);
  return unsupported(key + " " + base::excerpt(name));
}

base::Result<uint32_t> u32_field(const coord::Lines& lines, const std::string& key) {
  TRY_ASSIGN(const auto number, lines.need_number(key));
  if (number > UINT32_MAX) return base::fail(base::Code::invalid, key + " is out of range");
  return static_cast<uint32_t>(number);
}

base::Result<std::vector<std::string>> list_field(const coord::Lines& lines, const std::string& key) {
  std::vector<std::string> words;
  const auto* line = lines.find(key);
  for (auto rest = line != nullptr ? std::string_view(*line) : std::string_view(); !rest.empty();) {
    if (words.size() == model::kPartitionsAtCreation) return base::fail(base::Code::invalid, "too many " + key);
    const auto word = rest.substr(0, rest.find(' '));
    TRY_ASSIGN(words.emplace_back(), base::unescape(word));
    rest.remove_prefix(std::min(rest.size(), word.size() + 1));
  }
  return words;
}

base::Status parse_table(const coord::Lines& lines, Manifest& m) {
  TRY_ASSIGN(m.table.name, lines.need("table"));
  TRY(model::validate_table_name(m.table.name));
  TRY_ASSIGN(m.table.table, model::parse_id<model::TableUuid>(lines.get("table_uuid")));
  TRY_ASSIGN(m.table.keyspace, enum_field<model::Keyspace>(lines, "keyspace"));
  TRY_ASSIGN(m.table.replication, enum_field<model::Replication>(lines, "replication"));
  TRY_ASSIGN(m.table.replicas, u32_field(lines, "replicas"));
  TRY_ASSIGN(const auto options, list_field(lines, "options"));
  for (const auto& option : options) {
    const auto equals = option.find('=');
    if (equals == std::string::npos || !model::validate_option(option.substr(0, equals), option.substr(equals + 1)))
      return unsupported("table option " + base::excerpt(option));
    m.table.options[option.substr(0, equals)] = option.substr(equals + 1);
  }
  TRY_ASSIGN(m.boundaries, list_field(lines, "boundaries"));
  std::string_view previous;
  for (const auto& key : m.boundaries) {
    if (key <= previous || key.size() > model::kRoutingKeyMax)
      return base::fail(base::Code::invalid, "boundary " + base::excerpt(key) + " is too long or out of order");
    previous = key;
  }
  return base::ok();
}

}  // namespace

void describe_table(const model::Metadata& map, Manifest& manifest) {
  auto& table = manifest.table;
  table.name = map.name;
  table.table = map.table;
  table.keyspace = map.keyspace;
  table.replication = map.replication;
  table.replicas = map.replicas;
  table.options = map.options;
  table.options.erase(model::kRestoringOption);
  const size_t step = (map.partitions.size() - 1) / model::kPartitionsAtCreation + 1;
  size_t index = 0;
  for (const auto& partition : map.partitions)
    if (index++ % step == 0 && !partition.interval.begin.empty())
      manifest.boundaries.push_back(partition.interval.begin);
}

std::string with_checksum(std::string text) {
  text += checksum_line(text);
  return text;
}

std::string manifest_text(const Manifest& m) {
  coord::Lines lines;
  lines.add("cantle-backup", kBackupFormat).add("number", m.number).add("id", base::to_hex(m.id));
  if (m.has_ttl) lines.add("requires", "ttl");
  if (m.base != 0) lines.add("base", m.base).add("base_id", base::to_hex(m.base_id));
  lines.add("started_ms", m.started_ms).add("consistent", m.consistent ? "yes" : "no");
  if (m.instant_ms != 0) lines.add("instant_ms", m.instant_ms);
  if (m.cluster != model::ClusterUuid{}) lines.add("cluster_uuid", to_string(m.cluster));
  if (m.timeline != 0) lines.add("timeline", m.timeline);
  if (m.standby) lines.add("standby", "yes");
  if (m.in_archive) lines.add("in_archive", "yes");
  lines.add("records", m.records).add("puts", m.puts).add("deletes", m.deletes);
  lines.add("data_bytes", m.data.bytes).add("data_crc", m.data.crc);
  lines.add("table", m.table.name).add("table_uuid", to_string(m.table.table));
  lines.add("keyspace", to_string(m.table.keyspace)).add("replication", to_string(m.table.replication));
  auto text = lines.add("replicas", m.table.replicas).text() + "options:";
  for (const auto& [name, value] : m.table.options) text += " " + name + "=" + base::escape(value);
  text += "\nboundaries:";
  for (const auto& key : m.boundaries) text += " " + base::escape(key);
  text += "\n";
  return with_checksum(std::move(text));
}

base::Result<std::string_view> without_checksum(std::string_view text) {
  const auto body = text.substr(0, text.rfind("sha256: "));
  if (text.substr(body.size()) != checksum_line(body))
    return base::fail(base::Code::corrupt,
                      "checksum mismatch: the file was damaged, edited or copied in text mode; use another copy");
  return body;
}

base::Result<Manifest> parse_manifest(std::string_view text) {
  TRY_ASSIGN(const auto body, without_checksum(text));
  const auto lines = coord::Lines::parse(body);
  TRY_ASSIGN(const auto format, lines.need_number("cantle-backup"));
  if (format != kBackupFormat) return unsupported("backup format " + std::to_string(format));
  const auto features = lines.get("requires");
  if (!features.empty() && features != "ttl") return unsupported("feature " + base::excerpt(features));
  Manifest m;
  m.has_ttl = !features.empty();
  TRY_ASSIGN(m.number, lines.need_number("number"));
  TRY_ASSIGN(m.base, lines.number_or("base", 0));
  if (m.base >= m.number) return base::fail(base::Code::invalid, "the base must be an earlier backup");
  TRY_ASSIGN(m.id, base::from_hex(lines.get("id")));
  TRY_ASSIGN(m.base_id, base::from_hex(m.base != 0 ? lines.get("base_id") : ""));
  TRY_ASSIGN(m.started_ms, lines.need_number("started_ms"));
  m.consistent = lines.get("consistent") == "yes";
  TRY_ASSIGN(m.instant_ms, lines.number_or("instant_ms", 0));
  if (const auto* cluster = lines.find("cluster_uuid")) {
    TRY_ASSIGN(m.cluster, model::parse_id<model::ClusterUuid>(*cluster));
  }
  TRY_ASSIGN(m.timeline, lines.number_or("timeline", 0));
  m.standby = lines.get("standby") == "yes";
  m.in_archive = lines.get("in_archive") == "yes";
  TRY_ASSIGN(m.records, lines.need_number("records"));
  TRY_ASSIGN(m.puts, lines.need_number("puts"));
  TRY_ASSIGN(m.deletes, lines.need_number("deletes"));
  TRY_ASSIGN(m.data.bytes, lines.need_number("data_bytes"));
  TRY_ASSIGN(m.data.crc, u32_field(lines, "data_crc"));
  TRY(parse_table(lines, m));
  return m;
}

}  // namespace cantle::backup
