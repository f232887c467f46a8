#include "cmd/partc/formats/format.h"

#include <algorithm>

#include "cmd/partc/formats/csv_dump.h"
#include "cmd/partc/formats/duplicates.h"
#include "cmd/partc/formats/format_row.h"
#include "cmd/partc/formats/input_expiry.h"
#include "cmd/partc/incomplete_output.h"
#include "lib/client/json/json.h"
#include "lib/common/base/check.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/utf8.h"
#include "lib/common/daemon/tsv.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/far_expiry.h"
#include "lib/common/model/space/point.h"
#include "lib/control/partc/json_line.h"

namespace cantle::client {

base::Result<Format> parse_format(std::string_view name) {
  if (name == "jsonl") return Format::jsonl;
  if (name == "tsv") return Format::tsv;
  if (name == "tsv-dump") return Format::tsv_dump;
  if (name == "deb822") return Format::deb822;
  if (name == "json") return Format::json;
  if (name == "csv") return Format::csv;
  if (name == "map") return Format::map;
  if (name == "etcd") return Format::etcd;
  if (name == "consul") return Format::consul;
  if (name == "geojson") return Format::geojson;
  if (name == "auto") return Format::automatic;
  return base::fail(base::Code::usage,
                    "unknown format " + base::excerpt(name) +
                        "; use jsonl, json, csv, tsv, tsv-dump, deb822, map, etcd, consul or geojson");
}

std::optional<uint64_t> Entry::expiry(uint64_t now_ms) const {
  return expires_ms || !ttl_ms ? expires_ms : model::expiry_after(*ttl_ms, now_ms);
}

void Parser::feed(std::string_view bytes) {
  while (!bytes.empty() && !error_) {
    const size_t newline = options_.cr_ends_lines ? bytes.find_first_of("\r\n") : bytes.find('\n');
    const auto head = bytes.substr(0, newline);
    if (!too_long_ && part_.size() + head.size() > kLineMax) {
      too_long_ = true;
      part_.clear();
      const auto why = "the line exceeds the limit of " + std::to_string(kLineMax) + " bytes";
      if (options_.strict) return stop(line_ + 1, why, base::Code::too_large);
      long_line(line_ + 1, why);
    }
    if (!too_long_ && (newline == std::string_view::npos || !part_.empty())) part_.append(head);
    if (newline == std::string_view::npos) return;
    take_line(part_.empty() ? head : part_, bytes.substr(newline, 1));
    bytes.remove_prefix(newline + 1);
  }
}

void Parser::finish() {
  if (!error_ && !part_.empty()) take_line(part_, "");
  if (!error_) end();
  // Otherwise a misspelt JSON field would make every record permanent.
  if (!error_ && emitted_ && !saw_ttl_ && !options_.ttl_field.empty())
    error_.emplace(base::Code::invalid, "no record has a value in field " + base::excerpt(options_.ttl_field) +
                                            "; correct or remove " + options_.ttl_flag());
}

void Parser::take_line(std::string_view text, std::string_view ending) {
  if (text.contains(partc::kIncompleteLine))
    return stop(line_ + 1, "the input is incomplete, because the partc command that wrote it failed; run it again");
  if (text.ends_with('\r') && options_.encoding != "binary") {
    text.remove_suffix(1);
    ending = "\r\n";
  }
  for (; line_ < options_.skip_lines && text.contains('\r'); ++line_) text.remove_prefix(text.find('\r') + 1);
  if (++line_ > options_.skip_lines && !too_long_) line(text, ending);
  too_long_ = false;
  part_.clear();
}

base::Status set_point(Entry& entry, std::string_view point, size_t dimensions) {
  if (point.empty())
    return base::fail(base::Code::invalid, "the record has no point; check --key-field and --point-fields");
  TRY_ASSIGN(const auto coordinates, model::parse_point(point));
  if (coordinates.size() > dimensions)
    return base::fail(base::Code::invalid, "point " + base::excerpt(point) + " has more coordinates than the table's " +
                                               std::to_string(dimensions) +
                                               "; write numbers with a decimal point and no commas");
  TRY_ASSIGN(entry.key, model::join_point_key(dimensions, coordinates, entry.key));
  return base::ok();
}

static base::Status decode_base64(const char* what, std::string& text) {
  auto bytes = from_base64(text);
  if (!bytes) return base::fail(base::Code::invalid, std::string("the ") + what + " is " + bytes.error().text);
  text = std::move(*bytes);
  return base::ok();
}

void Parser::warn(uint64_t at, const std::string& text) {
  if (!options_.warn || std::ranges::contains(warned_, text)) return;
  warned_.push_back(text);
  options_.warn("line " + std::to_string(at) + ": " + text);
}

void Parser::emit_at(std::string_view point, Entry&& entry) {
  if (options_.base64_key)
    if (const auto s = decode_base64("key", entry.key); !s) return reject(entry.line, s.error().text);
  auto status = options_.base64_value ? decode_base64("value", entry.value) : base::ok();
  if (status && options_.dimensions != 0) status = set_point(entry, point, options_.dimensions);
  if (!status) return reject(entry.line, "key " + base::excerpt(entry.key) + ": " + status.error().text);
  emit(std::move(entry));
}

void Parser::emit(Entry&& entry) {
  if (error_) return;
  if (entry.key.empty()) return reject(entry.line, "the key is empty");
  if (entry.key.size() > model::kKeyMax)
    return reject(entry.line, "the key has " + std::to_string(entry.key.size()) + " bytes; the limit is " +
                                  std::to_string(model::kKeyMax));
  const auto reject_key = [&](const std::string& why) {
    reject(entry.line,
           "key " + base::excerpt(model::split_point_key(options_.dimensions, entry.key).name) + ": " + why);
  };
  if (entry.value.size() > model::kValueMax)
    return reject_key("the value has " + std::to_string(entry.value.size()) + " bytes; the limit is " +
                      std::to_string(model::kValueMax));
  if (model::is_far_expiry(entry.expires_ms.value_or(0)) && !options_.far_expiry) return reject_key(kBadExpiryField);
  emitted_ = true;
  saw_ttl_ = saw_ttl_ || entry.ttl_ms || entry.expires_ms;
  if (options_.duplicates) {
    const auto admitted = options_.duplicates->admit(entry.key, entry.line, options_.dimensions);
    if (!admitted) return stop(entry.line, admitted.error().text, admitted.error().code);
    if (!*admitted) return;
  }
  if (options_.exports_are_permanent && (entry.version || entry.exported_without_expiry) && !entry.deleted &&
      !entry.expires_ms && !entry.ttl_ms)
    entry.expires_ms = 0;
  sink_.entry(std::move(entry));
}

void Parser::reject(uint64_t at, std::string why) {
  if (options_.strict) return stop(at, why + " (--keep-going skips invalid records)");
  sink_.rejected({at, std::move(why)});
}

void Parser::stop(uint64_t at, const std::string& why, base::Code code) {
  if (!error_) error_.emplace(code, "line " + std::to_string(at) + ": " + why);
}

base::Result<std::string> join_key(const ParserOptions& options, const std::vector<std::string>& parts) {
  std::string key;
  for (size_t i = 0; i < parts.size(); ++i) {
    const auto refuse = [&](const std::string& problem) {
      const auto& name = i == 0 ? options.key_field : options.more_key_fields[i - 1];
      return base::fail(base::Code::invalid, "key field " + base::excerpt(name) + problem);
    };
    if (parts[i].empty()) return refuse(" is empty or missing; every part of the key needs a value");
    const size_t begin = key.size();
    key += parts[i];
    if (i + 1 == parts.size()) break;
    key += options.key_separator;
    if (key.find(options.key_separator, begin) != begin + parts[i].size())
      return refuse(" is " + base::excerpt(parts[i]) + ", which clashes with the separator " +
                    base::excerpt(options.key_separator) + "; choose another with --key-separator");
  }
  return key;
}

static base::Status check_point_fields(Format format, const ParserOptions& options) {
  const size_t fields = options.point_fields.size();
  if (options.dimensions == 0)
    return fields == 0 ? base::ok() : base::fail(base::Code::usage, "--point-fields needs a spatial table");
  if (format == Format::deb822) return base::fail(base::Code::usage, "deb822 cannot be loaded into a spatial table");
  if (format == Format::automatic) return base::ok();  // checked once the format is known
  if (format == Format::map && fields == 0)
    return base::fail(base::Code::usage, "a spatial table needs --point-fields");
  if (format != Format::map && options.key_field.empty() != (fields == 0))
    return base::fail(base::Code::usage, "a spatial table needs --key-field and --point-fields together");
  if (fields > 1 && fields != options.dimensions)
    return base::fail(base::Code::usage, "--point-fields needs one field per dimension: " +
                                             std::to_string(options.dimensions) + ", not " + std::to_string(fields));
  return base::ok();
}

// Fills in the options that a format implies.
static ParserOptions with_presets(Format format, ParserOptions options) {
  const auto preset = [](std::string& option, const char* value) {
    if (option.empty()) option = value;
  };
  if ((format == Format::tsv || format == Format::tsv_dump) && options.delimiter == 0) options.delimiter = '\t';
  if (format == Format::tsv_dump) {
    options.header = options.header.value_or(false);
    options.escapes = options.escapes.value_or(Escapes::backslash);
    options.last_row = options.last_row.value_or(LastRow::keep);
  }
  if (format == Format::etcd || format == Format::consul) {
    preset(options.key_field, "key");
    preset(options.value_field, "value");
    options.base64_value = true;
  }
  if (format == Format::etcd) {
    preset(options.records, "kvs");
    options.base64_key = true;
  }
  if (format == Format::geojson) {
    preset(options.records, "features");
    preset(options.key_field, "id");
    if (options.dimensions != 0 && options.point_fields.empty()) options.point_fields = {"geometry"};
  }
  return options;
}

static base::Status check_parser_options(Format format, const ParserOptions& options) {
  const auto usage = [](const char* why) { return base::fail(base::Code::usage, why); };
  const bool rows = format == Format::csv || format == Format::tsv || format == Format::tsv_dump;
  const bool known = format != Format::automatic;
  if (known && !rows && (options.delimiter != 0 || options.header || options.escapes))
    return usage("--delimiter, --header, --no-header and --escapes apply only to csv and tsv");
  if (known && !rows && (options.short_rows || options.last_row))
    return usage("--short-rows and --last-row apply only to csv and tsv");
  if (options.crlf && (!has_backslashes(options.escapes) || options.encoding == "binary"))
    return usage("--crlf needs --escapes backslash or both, and an encoding other than binary");
  if (known && format != Format::etcd && options.empty_values) return usage("--empty-values applies only to etcd");
  if (known && !options.value_field.empty() && format != Format::map &&
      (options.key_field.empty() || format == Format::deb822))
    return usage("--value-field requires --key-field and does not apply to deb822");
  if (!options.records.empty() && (rows || format == Format::deb822)) return usage("--records applies only to JSON");
  if (format == Format::deb822 && (options.base64_key || options.base64_value || !options.ttl_field.empty()))
    return usage("--base64, --ttl-field and --expires-field do not apply to deb822");
  if (format == Format::map && !options.key_field.empty())
    return usage("--key-field does not apply to a map, whose member names are the keys");
  if (options.base64_value && !options.key_field.empty() && options.value_field.empty())
    return usage("--base64 value needs --value-field together with --key-field");
  if (options.key_separator.empty())
    return usage("--key-separator must not be empty, or 1,23 and 12,3 would be one key");
  if (options.base64_key && !options.more_key_fields.empty())
    return usage("a base64 key must be in a single field; use --key-field instead of --key-fields");
  if (options.decimal_comma && options.dimensions == 0)
    return usage("--decimal-comma applies only to the points of a spatial table");
  return check_point_fields(format, options);
}

base::Result<std::unique_ptr<Parser>> make_parser(Format format, const ParserOptions& given, Sink sink) {
  const auto options = with_presets(format, given);
  TRY(check_parser_options(format, options));
  switch (format) {
    case Format::jsonl:
      if (options.records.empty()) return detail::jsonl_parser(options, std::move(sink));
      return detail::json_array_parser(Format::json, options, std::move(sink));
    case Format::json:
    case Format::map:
    case Format::etcd:
    case Format::consul:
    case Format::geojson: return detail::json_array_parser(format, options, std::move(sink));
    case Format::csv: return detail::delimited_parser(format, options, std::move(sink));
    case Format::deb822: return detail::deb822_parser(options, std::move(sink));
    case Format::automatic: return detail::detecting_parser(options, std::move(sink));
    case Format::tsv:
    case Format::tsv_dump:
      if (options.delimiter != '\t')
        return base::fail(base::Code::usage, "tsv is delimited by tabs; use --format csv with --delimiter");
      return detail::delimited_parser(format, options, std::move(sink));
  }
  return base::fail(base::Code::usage, "unknown format");
}

void write_entry(Format format, std::string_view key, std::string_view value, std::string* out, size_t dimensions,
                 std::optional<uint64_t> expires_ms, bool null_expiry) {
  const auto [point, name] = model::split_point_key(dimensions, key);
  switch (format) {
    case Format::jsonl: partc::write_json_line(name, point, value, expires_ms, null_expiry, out); return;
    case Format::tsv:
      *out += daemon::escape_tsv(name);
      if (!point.empty()) out->append("\t").append(model::format_point(point));
      *out += '\t';
      *out += daemon::escape_tsv(value);
      *out += '\n';
      return;
    case Format::deb822:
      *out += value;
      if (!value.ends_with('\n')) *out += '\n';
      *out += '\n';
      return;
    case Format::csv: write_csv_dump_row(name, model::format_point(point), value, expires_ms, out); return;
    case Format::json:
    case Format::map:
    case Format::etcd:
    case Format::consul:
    case Format::geojson:
    case Format::tsv_dump:
    case Format::automatic: CHECK(!"an input-only format");
  }
}

}  // namespace cantle::client
