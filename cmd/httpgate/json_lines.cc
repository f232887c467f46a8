#include "cmd/httpgate/json_lines.h"

#include <algorithm>
#include <functional>
#include <map>

#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/client/json/json.h"
#include "lib/daemon/json.h"
#include "lib/model/expiry.h"
#include "lib/model/series.h"
#include "lib/model/space/point.h"
#include "lib/wire/client_request.h"

namespace cantle::httpgate {

using base::Code;

namespace {

using Kind = client::JsonMember::Kind;
using Fields = std::map<std::string, client::JsonMember>;

constexpr size_t kFieldsMax = 16;

tl::unexpected<base::Error> bad_field(const std::string& name, const std::string& problem) {
  return base::fail(Code::invalid, "field " + base::excerpt(name) + " " + problem);
}

// Removes NAME and NAME_b64. A value that is not a string stands for its JSON text.
base::Result<std::optional<std::string>> take_bytes(Fields& fields, const std::string& name) {
  std::optional<std::string> text;
  if (const auto plain = fields.extract(name)) {
    auto& field = plain.mapped();
    if (field.kind == Kind::null || (name == "key" && field.kind != Kind::string && field.kind != Kind::number))
      return bad_field(name, "must be a string");
    text = std::move(field.kind == Kind::nested ? field.json : field.text);
  }
  const auto encoded = fields.extract(name + "_b64");
  if (!encoded) return text;
  auto bytes = client::from_base64(encoded.mapped().text);
  if (!bytes || encoded.mapped().kind != Kind::string) return bad_field(encoded.key(), "must be a base64 string");
  if (text && *text != *bytes && base::unescape(*text).value_or(*text) != *bytes)
    return bad_field(name, "differs from " + encoded.key() + "; remove one of them");
  return std::optional(std::move(*bytes));
}

base::Result<model::Point> take_point(Fields& fields, size_t dimensions) {
  const auto point = fields.extract("point");
  if (!point && dimensions == 0) return model::Point();
  if (!point || !point.mapped().json.starts_with('[')) return bad_field("point", "must be an array of coordinates");
  const std::string_view array = point.mapped().json;
  return model::parse_point(array.substr(1, array.size() - 2));
}

base::Result<std::optional<uint64_t>> take_expiry(Fields& fields) {
  const auto field = fields.extract("expires_ms");
  if (!field || field.mapped().kind == Kind::null) return std::nullopt;
  const auto ms = model::parse_number(field.mapped().text).value_or(-1);
  if (ms != 0 && (ms < model::kExpiresInputMinMs || static_cast<uint64_t>(ms) > model::kExpiresMaxMs))
    return bad_field("expires_ms", "must be a Unix time in milliseconds, or 0 for never");
  return static_cast<uint64_t>(ms);
}

// Accepts `version` only as a scan prints it, so that the output of a scan is a valid batch.
base::Result<bool> take_version(Fields& fields, model::Op op) {
  const auto field = fields.extract("version");
  if (!field) return false;
  if (op == model::Op::del || !model::Version::from_bytes(base::from_hex(field.mapped().text).value_or("")))
    return bad_field("version", "is not a condition; remove it, or use PUT or DELETE with If-Match");
  return true;
}

base::Result<Fields> parse_fields(std::string_view line) {
  TRY_ASSIGN(auto members, client::parse_json_object(line, kFieldsMax));
  Fields fields;
  for (auto& member : members)
    if (const auto name = member.name; !fields.emplace(name, std::move(member)).second)
      return bad_field(name, "is repeated");
  return fields;
}

base::Result<std::string> parse_key_item(std::string_view item, size_t dimensions) {
  TRY_ASSIGN(auto fields,
             parse_fields(item.starts_with('"') ? "{\"key\":" + std::string(item) + "}" : std::string(item)));
  TRY_ASSIGN(const auto key, take_bytes(fields, "key"));
  TRY_ASSIGN(const auto point, take_point(fields, dimensions));
  fields.erase("version");  // so that the output of a keys_only scan is a valid list
  fields.erase("expires_ms");
  if (!fields.empty()) return bad_field(fields.begin()->first, "is unknown; use key, point");
  if (!key) return bad_field("key", "is missing");
  TRY(wire::check_key(*key));
  return model::join_point_key(dimensions, point, *key);
}

base::Result<model::BatchOp> parse_batch_line(std::string_view line, size_t dimensions, bool has_ttl,
                                              bool& has_versions) {
  TRY_ASSIGN(auto fields, parse_fields(line));
  model::BatchOp op;
  TRY_ASSIGN(const auto key, take_bytes(fields, "key"));
  TRY_ASSIGN(auto value, take_bytes(fields, "value"));
  TRY_ASSIGN(const auto point, take_point(fields, dimensions));
  if (const auto deleted = fields.extract("deleted")) {
    if (deleted.mapped().kind != Kind::boolean) return bad_field("deleted", "must be true or false");
    if (deleted.mapped().text == "true") op.op = model::Op::del;
  }
  const bool dumped = fields.contains("expires_ms") && op.op == model::Op::put;
  TRY_ASSIGN(op.expires_ms, take_expiry(fields));
  TRY_ASSIGN(const bool scanned, take_version(fields, op.op));
  has_versions = has_versions || scanned;
  if ((scanned || dumped) && !has_ttl && !op.expires_ms) op.expires_ms = 0;
  if (!fields.empty())
    return bad_field(fields.begin()->first, "is unknown; use key, value, deleted, point, expires_ms");
  if (!key) return bad_field("key", "is missing");
  if (value.has_value() == (op.op == model::Op::del))
    return base::fail(Code::invalid, R"(a record needs either "value" or "deleted": true)");
  TRY(wire::check_key(*key));
  TRY_ASSIGN(op.key, model::join_point_key(dimensions, point, *key));
  op.value = std::move(value).value_or("");
  if (op.value.size() > model::kValueMax)
    return base::fail(Code::too_large, "the value exceeds the limit of " + std::to_string(model::kValueMax) + " bytes");
  return op;
}

void add_key(daemon::Json& json, std::string_view name, const model::Point& point) {
  json.bytes("key", name);
  if (!point.empty()) json.key("point").raw("[" + model::format_point(point) + "]");
}

// The size of the first element in the contents of a JSON array. The element's own parser checks its syntax.
size_t element_size(std::string_view text) {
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

std::string_view trim_json_space(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
}

// Calls `each` for every non-blank line of the body or, if the body is a JSON array, for every element.
base::Status for_each_item(std::string_view body, const std::function<base::Status(std::string_view)>& each) {
  if (body.starts_with("\xef\xbb\xbf")) body.remove_prefix(3);
  const auto trimmed = trim_json_space(body);
  const bool array = trimmed.starts_with('[');
  if (array && !trimmed.ends_with(']')) return base::fail(Code::invalid, "the JSON array does not end with ']'");
  if (array) body = trim_json_space(trimmed.substr(1, trimmed.size() - 2));
  bool more = !body.empty();
  for (size_t number = 1; more; ++number) {
    const auto item = body.substr(0, array ? element_size(body) : body.find('\n'));
    more = item.size() < body.size();
    body.remove_prefix(item.size() + (more ? 1 : 0));
    if (!array && trim_json_space(item).empty()) continue;
    auto status = each(item);
    if (status) continue;
    if (status.error().text.starts_with("not JSON"))
      status.error().text += "; send a JSON array, or one UTF-8 JSON object per line (with curl, use --data-binary)";
    return base::fail(std::move(status.error()).wrap((array ? "element " : "line ") + std::to_string(number)));
  }
  return base::ok();
}

}  // namespace

base::Result<Batch> parse_batch(std::string_view body, size_t dimensions, bool has_ttl) {
  Batch batch;
  auto& ops = batch.ops;
  size_t bytes = 0;
  TRY(for_each_item(body, [&](std::string_view item) -> base::Status {
    TRY_ASSIGN(auto op, parse_batch_line(item, dimensions, has_ttl, batch.has_versions));
    bytes += op.key.size() + op.value.size();
    if (ops.size() == model::kBatchRecordsMax || bytes > model::kBatchBytesMax)
      return base::fail(Code::too_large, "the batch exceeds the limit of " + std::to_string(model::kBatchRecordsMax) +
                                             " records or " + std::to_string(model::kBatchBytesMax) +
                                             " bytes; send several batches");
    ops.push_back(std::move(op));
    return base::ok();
  }));
  return batch;
}

base::Result<std::vector<std::string>> parse_keys(std::string_view body, size_t dimensions, size_t keys_max) {
  std::vector<std::string> keys;
  TRY(for_each_item(body, [&](std::string_view item) -> base::Status {
    if (keys.size() == keys_max)
      return base::fail(Code::too_large, "the request exceeds the limit of " + std::to_string(keys_max) + " keys");
    TRY_ASSIGN(keys.emplace_back(), parse_key_item(trim_json_space(item), dimensions));
    return base::ok();
  }));
  return keys;
}

std::string record_line(const model::ScanRecord& record, size_t dimensions, bool keys_only) {
  const auto key = model::split_point_key(dimensions, record.key);
  daemon::Json json;
  add_key(json.object(), key.name, key.point);
  if (!keys_only) json.bytes("value", record.value);
  json.member("version", to_string(record.version));
  if (record.expires_ms) json.member("expires_ms", *record.expires_ms);
  return json.end().str() + "\n";
}

std::string lookup_line(const std::string& key, std::optional<model::GetReply> reply, size_t dimensions) {
  if (reply) {
    model::ScanRecord record{key, std::move(reply->value), reply->version};
    record.expires_ms = reply->expires_ms;
    return record_line(record, dimensions, false);
  }
  const auto parts = model::split_point_key(dimensions, key);
  daemon::Json json;
  add_key(json.object(), parts.name, parts.point);
  return json.member("found", false).end().str() + "\n";
}

std::string change_line(const model::WatchEvent& event) {
  daemon::Json json;
  add_key(json.object().member("type", to_string(event.type)), event.key, event.point);
  if (event.type == model::WatchEvent::Type::put) json.bytes("value", event.value);
  json.member("version", to_string(event.version));
  if (event.expires_ms != 0) json.member("expires_ms", event.expires_ms);
  if (event.expired) json.member("expired", true);
  return json.end().str() + "\n";
}

std::string cursor_line(model::WatchEvent::Type type, std::string_view cursor) {
  return daemon::Json().object().member("type", to_string(type)).member("cursor", cursor).end().str() + "\n";
}

}  // namespace cantle::httpgate
