#include "cmd/httpgate/json_lines.h"

#include "lib/client/json/fields.h"
#include "lib/common/base/bytes.h"
#include "lib/common/daemon/json.h"
#include "lib/common/model/space/point.h"
#include "lib/common/wire/client_request.h"

namespace cantle::httpgate {

using base::Code;

namespace {

base::Result<std::string> parse_key_item(std::string_view item, size_t dimensions) {
  TRY_ASSIGN(auto fields, client::parse_json_fields(item.starts_with('"') ? "{\"key\":" + std::string(item) + "}"
                                                                          : std::string(item)));
  TRY_ASSIGN(const auto key, client::take_json_bytes(fields, "key"));
  TRY_ASSIGN(const auto point, client::take_json_point(fields, dimensions));
  fields.erase("version");  // so that the output of a keys_only scan is a valid list
  fields.erase("expires_ms");
  if (!fields.empty()) return client::bad_json_field(fields.begin()->first, "is unknown; use key, point");
  if (!key) return client::bad_json_field("key", "is missing");
  TRY(wire::check_key(*key));
  return model::join_point_key(dimensions, point, *key);
}

base::Result<model::BatchOp> parse_batch_line(std::string_view line, size_t dimensions, bool has_ttl,
                                              std::optional<model::Version>& version) {
  TRY_ASSIGN(auto fields, client::parse_json_fields(line));
  model::BatchOp op;
  TRY_ASSIGN(const auto key, client::take_json_bytes(fields, "key"));
  TRY_ASSIGN(auto value, client::take_json_bytes(fields, "value"));
  TRY_ASSIGN(const auto point, client::take_json_point(fields, dimensions));
  TRY_ASSIGN(const auto deleted, client::take_json_boolean(fields, "deleted"));
  if (deleted == true) op.op = model::Op::del;
  const bool dumped = fields.contains("expires_ms") && op.op == model::Op::put;
  TRY_ASSIGN(op.expires_ms, client::take_json_expiry(fields));
  if (const auto field = fields.extract("version")) {
    TRY_ASSIGN(version, client::parse_expected_version(field.mapped().text));
  }
  const bool scanned = version && op.op == model::Op::put;
  if ((scanned || dumped) && !has_ttl && !op.expires_ms) op.expires_ms = 0;
  if (!fields.empty())
    return client::bad_json_field(fields.begin()->first,
                                  "is unknown; use key, value, deleted, point, expires_ms, version");
  if (!key) return client::bad_json_field("key", "is missing");
  if (value.has_value() == (op.op == model::Op::del))
    return base::fail(Code::invalid, R"(a record needs either "value" or "deleted": true)");
  TRY(wire::check_key(*key));
  TRY_ASSIGN(op.key, model::join_point_key(dimensions, point, *key));
  op.value = std::move(value).value_or("");
  if (op.value.size() > model::kValueMax)
    return base::fail(Code::too_large, "the value exceeds the limit of " + std::to_string(model::kValueMax) + " bytes");
  return op;
}

}  // namespace

base::Result<Batch> parse_batch(std::string_view body, size_t dimensions, bool has_ttl) {
  Batch batch;
  auto& ops = batch.ops;
  size_t bytes = 0;
  TRY(client::for_each_json_item(body, kJsonBodyHint, [&](const client::JsonItem& item) -> base::Status {
    std::optional<model::Version> version;
    TRY_ASSIGN(auto op, parse_batch_line(item.text, dimensions, has_ttl, version));
    if (version) batch.versions[ops.size()] = *version;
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
  TRY(client::for_each_json_item(body, kJsonBodyHint, [&](const client::JsonItem& item) -> base::Status {
    if (keys.size() == keys_max)
      return base::fail(Code::too_large, "the request exceeds the limit of " + std::to_string(keys_max) + " keys");
    TRY_ASSIGN(keys.emplace_back(), parse_key_item(client::trim_json_space(item.text), dimensions));
    return base::ok();
  }));
  return keys;
}

std::string record_line(const model::ScanRecord& record, size_t dimensions, bool keys_only) {
  daemon::Json json;
  client::add_json_record(json, record, dimensions, keys_only);
  return json.str() + "\n";
}

std::string lookup_line(const std::string& key, std::optional<model::GetReply> reply, size_t dimensions) {
  if (reply) {
    model::ScanRecord record{key, std::move(reply->value), reply->version};
    record.expires_ms = reply->expires_ms;
    return record_line(record, dimensions, false);
  }
  const auto parts = model::split_point_key(dimensions, key);
  daemon::Json json;
  client::add_json_key(json.object(), parts.name, parts.point);
  return json.member("found", false).end().str() + "\n";
}

std::string change_line(const model::WatchEvent& event, bool omit_value) {
  daemon::Json json;
  client::add_json_key(json.object().member("type", to_string(event.type)), event.key, event.point);
  if (omit_value)
    json.member("value_omitted", true);
  else if (event.type == model::WatchEvent::Type::put)
    json.bytes("value", event.value);
  json.member("version", to_string(event.version));
  if (event.expires_ms != 0 || event.type == model::WatchEvent::Type::put)
    client::add_json_expiry(json, event.expires_ms);
  if (event.expired) json.member("expired", true);
  return json.end().str() + "\n";
}

std::string cursor_line(model::WatchEvent::Type type, std::string_view cursor) {
  return daemon::Json().object().member("type", to_string(type)).member("cursor", cursor).end().str() + "\n";
}

}  // namespace cantle::httpgate
