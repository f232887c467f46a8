#include "cmd/partc/formats/format.h"

#include "lib/base/check.h"
#include "lib/base/printable.h"
#include "lib/base/utf8.h"
#include "lib/daemon/json.h"
#include "lib/model/space/point.h"

namespace cantle::client {

base::Result<Format> parse_format(std::string_view name) {
  if (name == "jsonl") return Format::jsonl;
  if (name == "tsv") return Format::tsv;
  if (name == "deb822") return Format::deb822;
  if (name == "json") return Format::json;
  if (name == "csv") return Format::csv;
  if (name == "auto") return Format::automatic;
  return base::fail(base::Code::usage,
                    "unknown format " + base::excerpt(name) + "; use jsonl, json, csv, tsv or deb822");
}

void Parser::feed(std::string_view bytes) {
  while (!bytes.empty() && !error_) {
    const size_t newline = bytes.find('\n');
    const auto head = bytes.substr(0, newline);
    if (!too_long_ && part_.size() + head.size() > kLineMax) {
      too_long_ = true;
      part_.clear();
      const auto why = "the line exceeds the limit of " + std::to_string(kLineMax) + " bytes";
      if (at_start_ && options_.check_format) return stop(line_ + 1, why, base::Code::too_large);
      long_line(line_ + 1, why);
    }
    if (!too_long_ && (newline == std::string_view::npos || !part_.empty())) part_.append(head);
    if (newline == std::string_view::npos) return;
    bytes.remove_prefix(newline + 1);
    take_line(part_.empty() ? head : part_, true);
  }
}

void Parser::finish() {
  if (!error_ && !part_.empty()) take_line(part_, false);
  if (!error_) end();
}

void Parser::take_line(std::string_view text, bool ended) {
  if (++line_ > options_.skip_lines && !too_long_) line(text, ended);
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

void Parser::emit_at(std::string_view point, Entry&& entry) {
  if (options_.dimensions != 0)
    if (const auto s = set_point(entry, point, options_.dimensions); !s) return reject(entry.line, s.error().text);
  emit(std::move(entry));
}

void Parser::emit(Entry&& entry) {
  if (entry.key.empty()) return reject(entry.line, "the key is empty");
  if (entry.key.size() > model::kKeyMax)
    return reject(entry.line, "the key has " + std::to_string(entry.key.size()) + " bytes; the limit is " +
                                  std::to_string(model::kKeyMax));
  if (entry.value.size() > model::kValueMax)
    return reject(entry.line, "the value has " + std::to_string(entry.value.size()) + " bytes; the limit is " +
                                  std::to_string(model::kValueMax));
  at_start_ = false;
  emitted_ = true;
  sink_.entry(std::move(entry));
}

void Parser::reject(uint64_t at, std::string why) {
  // A wrong encoding affects the whole file, although most lines may happen to be ASCII.
  if (options_.check_format && why == kNotUtf8) return stop(at, why);
  at_start_ = false;
  sink_.rejected({at, std::move(why)});
}

void Parser::reject_format(std::string why) {
  if (at_start_ && options_.check_format) return stop(line_, why);
  reject(line_, std::move(why));
}

void Parser::stop(uint64_t at, const std::string& why, base::Code code) {
  if (!error_) error_.emplace(code, "line " + std::to_string(at) + ": " + why);
}

static base::Status check_point_fields(Format format, const ParserOptions& options) {
  const size_t fields = options.point_fields.size();
  if (options.dimensions == 0)
    return fields == 0 ? base::ok() : base::fail(base::Code::usage, "--point-fields needs a spatial table");
  if (format == Format::deb822) return base::fail(base::Code::usage, "deb822 cannot be loaded into a spatial table");
  if (options.key_field.empty() != (fields == 0))
    return base::fail(base::Code::usage, "a spatial table needs --key-field and --point-fields together");
  if (fields > 1 && fields != options.dimensions)
    return base::fail(base::Code::usage, "--point-fields needs one field per dimension: " +
                                             std::to_string(options.dimensions) + ", not " + std::to_string(fields));
  return base::ok();
}

base::Result<std::unique_ptr<Parser>> make_parser(Format format, const ParserOptions& options, Sink sink) {
  const bool rows = format == Format::csv || format == Format::tsv || format == Format::automatic;
  if (!rows && (options.delimiter != 0 || options.header || options.escapes))
    return base::fail(base::Code::usage, "--delimiter, --header, --no-header and --escapes apply only to csv and tsv");
  if (!options.value_field.empty() && (options.key_field.empty() || format == Format::deb822))
    return base::fail(base::Code::usage, "--value-field requires --key-field and does not apply to deb822");
  TRY(check_point_fields(format, options));
  switch (format) {
    case Format::jsonl: return detail::jsonl_parser(options, std::move(sink));
    case Format::json: return detail::json_array_parser(options, std::move(sink));
    case Format::csv: return detail::csv_rows_parser(options, std::move(sink));
    case Format::deb822: return detail::deb822_parser(options, std::move(sink));
    case Format::automatic: return detail::detecting_parser(options, std::move(sink));
    case Format::tsv:
      if (options.delimiter != 0 && options.delimiter != '\t')
        return base::fail(base::Code::usage, "tsv is delimited by tabs; use --format csv with --delimiter");
      return detail::tsv_parser(options, std::move(sink));
  }
  return base::fail(base::Code::usage, "unknown format");
}

std::unique_ptr<Parser> make_jsonl_parser(std::string key_field, Sink sink) {
  return detail::jsonl_parser({.key_field = std::move(key_field)}, std::move(sink));
}
std::unique_ptr<Parser> make_tsv_parser(Sink sink) { return detail::tsv_parser({}, std::move(sink)); }
std::unique_ptr<Parser> make_deb822_parser(std::string key_field, Sink sink) {
  return detail::deb822_parser({.key_field = std::move(key_field)}, std::move(sink));
}

namespace {

void write_tsv(std::string_view text, std::string* out) {
  for (const char c : text) {
    switch (c) {
      case '\t': *out += "\\t"; break;
      case '\n': *out += "\\n"; break;
      case '\r': *out += "\\r"; break;
      case '\\': *out += "\\\\"; break;
      default: *out += c;
    }
  }
}

void write_json(std::string_view key, const model::Point& point, std::string_view value,
                std::optional<uint64_t> expires_ms, std::string* out) {
  daemon::Json j;
  j.object();
  const auto member = [&](const std::string& name, std::string_view bytes) {
    if (base::is_utf8(bytes))
      j.member(name, bytes);
    else
      j.member(name + "_b64", daemon::to_base64(bytes));
  };
  member("key", key);
  if (!point.empty()) j.key("point").array().raw(model::format_point(point)).end();
  member("value", value);
  if (expires_ms) j.key("expires_ms").raw(std::to_string(*expires_ms));
  j.end();
  *out += j.str();
  *out += '\n';
}

}  // namespace

void write_entry(Format format, std::string_view key, std::string_view value, std::string* out, size_t dimensions,
                 std::optional<uint64_t> expires_ms) {
  const auto [point, name] = model::split_point_key(dimensions, key);
  switch (format) {
    case Format::jsonl: write_json(name, point, value, expires_ms, out); return;
    case Format::tsv:
      write_tsv(name, out);
      if (!point.empty()) out->append("\t").append(model::format_point(point));
      *out += '\t';
      write_tsv(value, out);
      *out += '\n';
      return;
    case Format::deb822:
      *out += value;
      if (!value.ends_with('\n')) *out += '\n';
      *out += '\n';
      return;
    case Format::json:
    case Format::csv:
    case Format::automatic: CHECK(!"an input-only format");
  }
}

}  // namespace cantle::client
