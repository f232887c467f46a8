#include "lib/client/json/fields.h"

#include <algorithm>
#include <utility>

#include "lib/client/json/errors.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/series.h"

namespace cantle::client {

namespace {

constexpr size_t kJsonFieldsMax = 16;

// Calls visit(character, quoted) until it returns false, and returns that position.
template <class Visit>
size_t walk_json(std::string_view text, const Visit& visit) {
  bool quoted = false, escaped = false;
  for (size_t i = 0; i < text.size(); ++i) {
    if (!visit(text[i], quoted)) return i;
    if (text[i] == '"' && !escaped) quoted = !quoted;
    escaped = quoted && !escaped && text[i] == '\\';
  }
  return text.size();
}

// The text up to the first of `ends` outside brackets and strings. The item's own parser checks its syntax.
std::string_view first_json_item(std::string_view text, std::string_view ends) {
  int depth = 0;
  const auto inside = [&](char c, bool quoted) {
    if (quoted) return true;
    if (depth <= 0 && ends.contains(c)) return false;
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
    return true;
  };
  return text.substr(0, walk_json(text, inside));
}

using EachJsonItem = std::function<base::Status(const JsonItem&)>;

// `text` is one or more arrays, each starting on a new line.
base::Status for_each_json_element(std::string_view text, const EachJsonItem& each) {
  const auto unclosed = [] { return base::fail(base::Code::invalid, "the JSON array does not end with ']'"); };
  const auto trailing = [](std::string_view rest) {
    return base::fail(base::Code::invalid, "unexpected " + base::excerpt(rest) + " after the JSON array");
  };
  if (!text.ends_with(']')) return unclosed();
  for (size_t number = 0; !text.empty(); text = trim_json_space(text.substr(1))) {
    if (!text.starts_with('[')) return trailing(text);
    do {
      const bool first = text.starts_with('[');
      const auto item = first_json_item(text.substr(1), ",]");
      text.remove_prefix(1 + item.size());
      if (first && text.starts_with(']') && trim_json_space(item).empty()) break;
      if (trim_json_space(item).empty())
        return base::fail(base::Code::invalid,
                          "the JSON array has an extra comma " +
                              (first ? "at its start" : "after element " + std::to_string(number)) + "; remove it");
      TRY(each({item, true, ++number}));
    } while (text.starts_with(','));
    if (text.empty()) return unclosed();
    if (!trim_json_space(text.substr(1, text.find('\n'))).empty()) return trailing(text.substr(1));
  }
  return base::ok();
}

base::Status for_each_json_object(std::string_view text, const EachJsonItem& each) {
  bool indented = false;
  for (size_t line = 1; !text.empty();) {
    const auto item = first_json_item(text, "\n");
    const auto breaks = static_cast<size_t>(std::ranges::count(item, '\n'));
    indented = indented || breaks > 0;
    if (!trim_json_space(item).empty())
      TRY(indented ? each({without_json_space(item), false, line}) : each({item, false, line}));
    text.remove_prefix(std::min(item.size() + 1, text.size()));
    line += breaks + 1;
  }
  return base::ok();
}

}  // namespace

std::unexpected<base::Error> bad_json_field(const std::string& name, const std::string& problem) {
  return base::fail(base::Code::invalid, "field " + base::excerpt(name) + " " + problem);
}

base::Result<std::optional<std::string>> take_json_bytes(JsonFields& fields, const std::string& name) {
  std::optional<std::string> text;
  auto plain = fields.extract(name), encoded = fields.extract(name + "_b64");
  // The unused field may be null, which is what jq makes of a missing one.
  if (plain && encoded && encoded.mapped().kind == JsonMember::Kind::null) encoded = {};
  if (plain && plain.mapped().kind == JsonMember::Kind::null) {
    if (!encoded)
      return bad_json_field(
          name, "is null; give a string, or pass on " + name + "_b64, which holds bytes that are not UTF-8");
    plain = {};
  }
  if (plain) {
    auto& field = plain.mapped();
    if (name != "value" && field.kind != JsonMember::Kind::string && field.kind != JsonMember::Kind::number)
      return bad_json_field(name, "must be a string");
    text = std::move(field.kind == JsonMember::Kind::nested ? field.json : field.text);
  }
  if (!encoded) return text;
  auto bytes = from_base64(encoded.mapped().text);
  if (!bytes || encoded.mapped().kind != JsonMember::Kind::string)
    return bad_json_field(encoded.key(), "must be a base64 string");
  if (text && *text != *bytes && base::unescape(*text).value_or(*text) != *bytes)
    return bad_json_field(name, "differs from " + encoded.key() + "; remove one of them");
  return std::optional(std::move(*bytes));
}

base::Result<model::Point> take_json_point(JsonFields& fields, size_t dimensions) {
  const auto point = fields.extract("point");
  if (!point && dimensions == 0) return model::Point();
  if (!point || !point.mapped().json.starts_with('['))
    return bad_json_field("point", "must be an array of coordinates");
  const std::string_view array = point.mapped().json;
  return model::parse_point(array.substr(1, array.size() - 2));
}

base::Result<int64_t> json_integer(const JsonMember& field) {
  const std::string_view text = field.text;
  const size_t dot = text.find('.');
  const bool zero_fraction = dot != std::string_view::npos && text.find_last_not_of('0') == dot;
  return model::parse_number(zero_fraction ? text.substr(0, dot) : text);
}

base::Result<std::optional<uint64_t>> take_json_expiry(JsonFields& fields) {
  const auto field = fields.extract("expires_ms");
  if (!field || field.mapped().kind == JsonMember::Kind::null) return std::nullopt;
  const auto ms = json_integer(field.mapped()).value_or(-1);
  if (ms != 0 && (ms < model::kExpiresInputMinMs || static_cast<uint64_t>(ms) > model::kExpiresMaxMs))
    return bad_json_field("expires_ms", "must be a Unix time in milliseconds, or 0 for never");
  return static_cast<uint64_t>(ms);
}

base::Result<std::optional<bool>> take_json_boolean(JsonFields& fields, const std::string& name) {
  const auto field = fields.extract(name);
  if (!field) return std::nullopt;
  if (field.mapped().kind != JsonMember::Kind::boolean) return bad_json_field(name, "must be true or false");
  return std::optional(field.mapped().text == "true");
}

base::Result<JsonFields> parse_json_fields(std::string_view text) {
  TRY_ASSIGN(auto members, parse_json_object(text, kJsonFieldsMax));
  JsonFields fields;
  for (auto& member : members)
    if (const auto name = member.name; !fields.emplace(name, std::move(member)).second)
      return bad_json_field(name, "is repeated");
  return fields;
}

void add_json_key(daemon::Json& json, std::string_view name, const model::Point& point) {
  json.bytes("key", name);
  if (!point.empty()) json.key("point").raw("[" + model::format_point(point) + "]");
}

void add_json_expiry(daemon::Json& json, uint64_t expires_ms) {
  json.key("expires_ms").raw(expires_ms != 0 ? std::to_string(expires_ms) : "null");
}

void add_json_record(daemon::Json& json, const model::ScanRecord& record, size_t dimensions, bool keys_only) {
  const auto key = model::split_point_key(dimensions, record.key);
  add_json_key(json.object(), key.name, key.point);
  if (!keys_only) json.bytes("value", record.value);
  json.member("version", to_string(record.version));
  add_json_expiry(json, record.expires_ms.value_or(0));
  json.end();
}

void add_json_page(daemon::Json& json, const model::ScanReply& page, size_t dimensions, bool keys_only) {
  json.object().key("records").array();
  for (const auto& record : page.records) add_json_record(json, record, dimensions, keys_only);
  json.end();
  if (!page.cursor.empty()) json.member("next", to_token_text(page.cursor));
  json.end();
}

std::string_view trim_json_space(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
}

std::string without_json_space(std::string_view text) {
  const auto among = [](char c, std::string_view set) { return set.contains(c); };
  std::string out;
  bool gap = false;
  walk_json(trim_json_space(text), [&](char c, bool quoted) {
    const bool after_gap = std::exchange(gap, !quoted && among(c, " \t\r\n"));
    if (gap) return true;
    if (after_gap && !among(c, "{}[]:,") && !among(out.back(), "{}[]:,")) out += ' ';  // "1 2" must not become 12
    out += c;
    return true;
  });
  return out;
}

base::Status for_each_json_item(std::string_view text, std::string_view syntax_hint,
                                const std::function<base::Status(const JsonItem&)>& each) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  const auto trimmed = trim_json_space(text);
  const auto named = [&](const JsonItem& item) -> base::Status {
    auto status = each(item);
    if (status) return status;
    if (status.error().detail == kJsonSyntax) status.error().text.append("; ").append(syntax_hint);
    return base::fail(std::move(status.error()).wrap(item.place()));
  };
  return trimmed.starts_with('[') ? for_each_json_element(trimmed, named) : for_each_json_object(text, named);
}

std::string to_token_text(std::string_view bytes) {
  auto text = daemon::to_base64(bytes);
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return text;
}

base::Result<std::string> from_token_text(std::string_view text) {
  std::string padded(text);
  std::ranges::replace(padded, '-', '+');
  std::ranges::replace(padded, '_', '/');
  auto bytes = from_base64(padded.append((4 - text.size() % 4) % 4, '='));
  if (!bytes) return base::fail(base::Code::invalid, "it is damaged; pass it exactly as it was returned");
  return bytes;
}

}  // namespace cantle::client
