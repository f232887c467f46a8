#include "cmd/partc-backup/backup/manifest.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/coord/layout.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/record.h"
#include "lib/control/partc/command_line.h"

namespace cantle::backup {
namespace {

std::string checksum_line(std::string_view text) { return "sha256: " + base::sha256_hex(text) + "\n"; }

auto unsupported(const std::string& what) {
  base::Error error(base::Code::identity, what + " is not supported by this version; use a newer partc");
  error.detail = base::kNewerFormatDetail;
  return base::fail(std::move(error));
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
    TRY_ASSIGN(words.emplace_back(), base::unescape(base::take_until(rest, ' ')));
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

template <class Number>
bool take_number(std::string_view& text, char separator, Number& number) {
  const auto parsed = base::parse_integer<Number>(base::take_until(text, separator));
  if (parsed) number = *parsed;
  return parsed.has_value();
}

bool take_key(std::string_view& text, std::string& key) {
  const auto bytes = base::from_hex(base::take_until(text, ','));
  key = bytes.value_or("");
  return bytes && key.size() <= model::kRoutingKeyMax;
}

bool parse_range(std::string_view text, uint64_t number, Range& range) {
  if (!take_key(text, range.begin) || !take_number(text, ',', range.records)) return false;
  while (!text.empty()) {
    auto word = base::take_until(text, ',');
    auto& file = range.files.emplace_back();
    if (!take_number(word, '-', file.backup) || !take_number(word, '-', file.id) ||
        !take_number(word, '-', file.data.bytes) || !take_number(word, ',', file.data.crc) || file.backup > number ||
        range.files.size() > kRangeFilesMax)
      return false;
  }
  return true;
}

// A file without an entry is read instead, so a short list is harmless.
void parse_checksums(std::string_view text, Manifest& m) {
  for (auto& range : m.ranges)
    for (auto& file : range.files)
      if (const auto word = base::take_until(text, ' '); word != "-") file.checksum = word;
}

std::string checksums_line(const Manifest& m) {
  std::string line = "\nchecksums:";
  bool any = false;
  for (const auto& range : m.ranges)
    for (const auto& file : range.files) {
      line += " " + (file.checksum.empty() ? "-" : file.checksum);
      any = any || !file.checksum.empty();
    }
  return any ? line : "";
}

base::Status parse_ranges(const coord::Lines& lines, Manifest& m) {
  TRY_ASSIGN(m.range_mib, u32_field(lines, "range_mib"));
  TRY_ASSIGN(m.depth, u32_field(lines, "depth"));
  if (m.range_mib == 0 || m.range_mib > kRangeMibMax)
    return base::fail(base::Code::invalid, "range_mib is out of range");
  m.verified = lines.get("verified") == "yes";
  m.positions = lines.get("positions");
  TRY_ASSIGN(m.repair_stamp, lines.number_or("repair_stamp", 0));
  TRY_ASSIGN(const auto ranges, lines.need("ranges"));
  for (std::string_view rest = ranges; m.ranges.empty() || !rest.empty();) {
    Range range;
    if (!parse_range(base::take_until(rest, ' '), m.number, range) ||
        (m.ranges.empty() ? !range.begin.empty() : range.begin <= m.ranges.back().begin))
      return base::fail(base::Code::invalid, "range " + std::to_string(m.ranges.size() + 1) + " is invalid");
    m.ranges.push_back(std::move(range));
  }
  const auto read_times = lines.get("read_ms");
  std::string_view times = read_times;
  for (auto& range : m.ranges)
    if (!read_times.empty() && !take_number(times, ' ', range.read_ms))
      return base::fail(base::Code::invalid, "read_ms needs a time for each range");
  parse_checksums(lines.get("checksums"), m);
  const auto unread = lines.get("unread");
  for (std::string_view rest = unread; !rest.empty();) {
    auto word = base::take_until(rest, ' ');
    model::Interval keys;
    if (!take_key(word, keys.begin) || !take_key(word, keys.end) || keys.empty() ||
        (!m.unread.empty() && (m.unread.back().end.empty() || keys.begin < m.unread.back().end)))
      return base::fail(base::Code::invalid, "the list of unread keys is invalid");
    m.unread.push_back(std::move(keys));
  }
  return base::ok();
}

std::string ranges_text(const Manifest& m) {
  coord::Lines lines;
  lines.add("range_mib", m.range_mib).add("depth", m.depth);
  if (m.verified) lines.add("verified", "yes");
  if (!m.positions.empty()) lines.add("positions", m.positions);
  if (m.repair_stamp != 0) lines.add("repair_stamp", m.repair_stamp);
  auto text = lines.text() + "ranges:";
  for (const auto& range : m.ranges) {
    text += " " + base::to_hex(range.begin) + "," + std::to_string(range.records);
    for (const auto& file : range.files)
      text += "," + std::to_string(file.backup) + "-" + std::to_string(file.id) + "-" +
              std::to_string(file.data.bytes) + "-" + std::to_string(file.data.crc);
  }
  if (std::ranges::any_of(m.ranges, [](const Range& range) { return range.read_ms != 0; })) {
    text += "\nread_ms:";
    for (const auto& range : m.ranges) text += " " + std::to_string(range.read_ms);
  }
  text += checksums_line(m);
  if (!m.unread.empty()) text += "\nunread:";
  for (const auto& keys : m.unread) text += " " + base::to_hex(keys.begin) + "," + base::to_hex(keys.end);
  return text + "\n";
}

}  // namespace

uint64_t stored_bytes(const Range& range) {
  uint64_t bytes = 0;
  for (const auto& file : range.files) bytes += file.data.bytes;
  return bytes;
}

std::string range_end(const Manifest& manifest, size_t index) {
  return index + 1 < manifest.ranges.size() ? manifest.ranges[index + 1].begin : "";
}

void count_ranges(Manifest& manifest) {
  manifest.records = 0;
  manifest.data = {};
  for (const auto& range : manifest.ranges) {
    manifest.records += range.records;
    for (const auto& file : range.files)
      if (file.backup == manifest.number) manifest.data.bytes += file.data.bytes;
  }
}

void describe_table(const model::Metadata& map, Manifest& manifest) {
  auto& table = manifest.table;
  table.name = map.name;
  table.table = map.table;
  table.keyspace = map.keyspace;
  table.replication = map.replication;
  table.replicas = map.replicas;
  table.options = map.options;
  std::erase_if(table.options, [](const auto& option) {
    return !model::is_inherited(option.first, model::OptionInheritance::restore);
  });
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
  lines.add("cantle-backup", m.has_ranges() ? kRangeBackupFormat : kBackupFormat);
  lines.add("number", m.number).add("id", base::to_hex(m.id));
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
  if (m.has_ranges()) text += ranges_text(m);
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
  if (format != kBackupFormat && format != kRangeBackupFormat)
    return unsupported("backup format " + std::to_string(format));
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
  if (format == kRangeBackupFormat) TRY(parse_ranges(lines, m));
  return m;
}

}  // namespace cantle::backup
