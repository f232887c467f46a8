#include "cmd/httpgate/json_lines.h"

#include <algorithm>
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

base::Result<model::BatchOp> parse_batch_line(std::string_view line, size_t dimensions) {
  TRY_ASSIGN(auto members, client::parse_json_object(line, kFieldsMax));
  Fields fields;
  for (auto& member : members)
    if (const auto name = member.name; !fields.emplace(name, std::move(member)).second)
      return bad_field(name, "is repeated");

  model::BatchOp op;
  TRY_ASSIGN(const auto key, take_bytes(fields, "key"));
  TRY_ASSIGN(auto value, take_bytes(fields, "value"));
  TRY_ASSIGN(const auto point, take_point(fields, dimensions));
  if (const auto deleted = fields.extract("deleted")) {
    if (deleted.mapped().kind != Kind::boolean) return bad_field("deleted", "must be true or false");
    if (deleted.mapped().text == "true") op.op = model::Op::del;
  }
  TRY_ASSIGN(op.expires_ms, take_expiry(fields));
  fields.erase("version");  // so that the output of a scan is a valid batch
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

}  // namespace

base::Result<std::vector<model::BatchOp>> parse_batch(std::string_view body, size_t dimensions) {
  if (body.starts_with("\xef\xbb\xbf")) body.remove_prefix(3);
  std::vector<model::BatchOp> ops;
  size_t bytes = 0;
  for (size_t number = 1; !body.empty(); ++number) {
    const auto line = body.substr(0, body.find('\n'));
    body.remove_prefix(std::min(line.size() + 1, body.size()));
    if (line.find_first_not_of(" \t\r") == std::string_view::npos) continue;
    auto op = parse_batch_line(line, dimensions);
    if (!op && op.error().text.starts_with("not JSON"))
      op.error().text += "; send one UTF-8 JSON object per line (with curl, use --data-binary)";
    if (!op) return base::fail(std::move(op.error()).wrap("line " + std::to_string(number)));
    bytes += op->key.size() + op->value.size();
    if (ops.size() == model::kBatchRecordsMax || bytes > model::kBatchBytesMax)
      return base::fail(Code::too_large, "the batch exceeds the limit of " + std::to_string(model::kBatchRecordsMax) +
                                             " records or " + std::to_string(model::kBatchBytesMax) +
                                             " bytes; send several batches");
    ops.push_back(std::move(*op));
  }
  return ops;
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
