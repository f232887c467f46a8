#include "lib/client/json/fields.h"

#include <algorithm>
#include <utility>

#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/model/expiry.h"
#include "lib/model/series.h"

namespace cantle::client {

namespace {

constexpr size_t kJsonFieldsMax = 16;

// The size of the first element in the contents of a JSON array. The element's own parser checks its syntax.
size_t json_element_size(std::string_view text) {
  int depth = 0;
  bool quoted = false;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '"') quoted = !quoted;
    if (quoted && c == '\\') ++i;
    if (quoted) continue;
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
    if (c == ',' && depth == 0) return i;
  }
  return text.size();
}

}  // namespace

tl::unexpected<base::Error> bad_json_field(const std::string& name, const std::string& problem) {
  return base::fail(base::Code::invalid, "field " + base::excerpt(name) + " " + problem);
}

base::Result<std::optional<std::string>> take_json_bytes(JsonFields& fields, const std::string& name) {
  std::optional<std::string> text;
  if (const auto plain = fields.extract(name)) {
    auto& field = plain.mapped();
    if (field.kind == JsonMember::Kind::null ||
        (name == "key" && field.kind != JsonMember::Kind::string && field.kind != JsonMember::Kind::number))
      return bad_json_field(name, "must be a string");
    text = std::move(field.kind == JsonMember::Kind::nested ? field.json : field.text);
  }
  const auto encoded = fields.extract(name + "_b64");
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

base::Result<std::optional<uint64_t>> take_json_expiry(JsonFields& fields) {
  const auto field = fields.extract("expires_ms");
  if (!field || field.mapped().kind == JsonMember::Kind::null) return std::nullopt;
  const auto ms = model::parse_number(field.mapped().text).value_or(-1);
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

std::string_view trim_json_space(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
}

base::Status for_each_json_item(std::string_view text, std::string_view syntax_hint,
                                const std::function<base::Status(const JsonItem&)>& each) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  const auto trimmed = trim_json_space(text);
  const bool array = trimmed.starts_with('[');
  if (array && !trimmed.ends_with(']')) return base::fail(base::Code::invalid, "the JSON array does not end with ']'");
  if (array) text = trim_json_space(trimmed.substr(1, trimmed.size() - 2));
  bool more = !text.empty();
  for (size_t number = 1; more; ++number) {
    const auto item = text.substr(0, array ? json_element_size(text) : text.find('\n'));
    more = item.size() < text.size();
    text.remove_prefix(item.size() + (more ? 1 : 0));
    if (!array && trim_json_space(item).empty()) continue;
    const JsonItem numbered{item, array, number};
    auto status = each(numbered);
    if (status) continue;
    if (status.error().text.starts_with("not JSON")) status.error().text.append("; ").append(syntax_hint);
    return base::fail(std::move(status.error()).wrap(numbered.place()));
  }
  return base::ok();
}

}  // namespace cantle::client
