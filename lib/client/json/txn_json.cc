#include "lib/client/json/txn_json.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/client/json/fields.h"
#include "lib/model/expiry.h"
#include "lib/model/series.h"
#include "lib/wire/client_request.h"

namespace cantle::client {

namespace {

struct TxnSyntax {
  std::string_view name;
  model::TxnOpKind kind;
  std::string_view fields;  // besides table, key and point
};
constexpr std::array<TxnSyntax, 6> kTxnSyntax{{
    {"check", model::TxnOpKind::check, ", version, value, absent, present"},
    {"put", model::TxnOpKind::put, ", value, ttl, expires_ms, keep_ttl"},
    {"delete", model::TxnOpKind::del, ""},
    {"incr", model::TxnOpKind::incr, ", by, ttl, expires_ms"},
    {"append", model::TxnOpKind::append, ", value, ttl, expires_ms"},
    {"get", model::TxnOpKind::get, ""},
}};

base::Result<std::optional<std::string>> take_txn_value(JsonFields& fields) {
  TRY_ASSIGN(auto value, take_json_bytes(fields, "value"));
  if (value && value->size() > model::kValueMax)
    return base::fail(base::Code::too_large,
                      "the value exceeds the limit of " + std::to_string(model::kValueMax) + " bytes");
  return value;
}

base::Result<model::Expect> take_txn_condition(JsonFields& fields) {
  model::Expect expect;
  if (const auto field = fields.extract("version")) {
    const auto version = base::from_hex(field.mapped().text).and_then(model::Version::from_bytes);
    if (!version) return bad_json_field("version", "must be 40 hexadecimal digits; for a missing key, use absent");
    expect.version = *version;
  }
  TRY_ASSIGN(expect.value, take_txn_value(fields));
  TRY_ASSIGN(const auto absent, take_json_boolean(fields, "absent"));
  TRY_ASSIGN(expect.present, take_json_boolean(fields, "present"));
  expect.absent = absent.value_or(false);
  const std::array given{expect.version.has_value(), expect.value.has_value(), absent.has_value(),
                         expect.present.has_value()};
  if (std::count(given.begin(), given.end(), true) != 1 || absent == false || expect.present == false)
    return base::fail(base::Code::invalid,
                      R"(a check needs exactly one of "version", "value", "absent": true and "present": true)");
  return expect;
}

base::Status take_txn_lifetime(JsonFields& fields, model::TxnOp& op) {
  TRY_ASSIGN(op.expires_ms, take_json_expiry(fields));
  const auto field = fields.extract("ttl");
  if (!field) return base::ok();
  if (op.expires_ms) return bad_json_field("ttl", "cannot be combined with expires_ms");
  const auto ttl_ms = model::parse_ttl(field.mapped().text);
  if (!ttl_ms) return bad_json_field("ttl", "is invalid: " + ttl_ms.error().text);
  op.ttl_ms = *ttl_ms;
  return base::ok();
}

// The fields that depend on the kind of operation.
base::Status take_txn_arguments(JsonFields& fields, model::TxnOp& op) {
  using Kind = model::TxnOpKind;
  if (op.op == Kind::check) {
    TRY_ASSIGN(op.expect, take_txn_condition(fields));
  }
  if (op.op == Kind::put || op.op == Kind::append) {
    TRY_ASSIGN(auto value, take_txn_value(fields));
    if (!value) return bad_json_field("value", "is missing");
    op.value = std::move(*value);
  }
  if (op.op == Kind::put) {
    TRY_ASSIGN(const auto keep_ttl, take_json_boolean(fields, "keep_ttl"));
    op.keep_ttl = keep_ttl.value_or(false);
  }
  if (op.op == Kind::incr && fields.contains("by")) {
    const auto by = model::parse_number(fields.extract("by").mapped().text);
    if (!by) return bad_json_field("by", "must be a signed 64-bit integer");
    op.by = *by;
  }
  return model::is_write(op.op) && op.op != Kind::del ? take_txn_lifetime(fields, op) : base::ok();
}

base::Status add_txn_item(std::string_view item, TxnInput& input) {
  TRY_ASSIGN(const auto outer, parse_json_fields(item));
  if (outer.size() != 1 || !outer.begin()->second.json.starts_with('{'))
    return base::fail(base::Code::invalid, R"(expected one operation, such as {"get": {"table": "t", "key": "k"}})");
  const auto& operation = outer.begin()->second;
  const auto* syntax = std::find_if(kTxnSyntax.begin(), kTxnSyntax.end(),
                                    [&](const TxnSyntax& known) { return known.name == operation.name; });
  if (syntax == kTxnSyntax.end())
    return base::fail(base::Code::invalid, "unknown operation " + base::excerpt(operation.name) +
                                               "; use check, put, delete, incr, append or get");
  TRY_ASSIGN(auto fields, parse_json_fields(operation.json));

  model::TxnOp op{.op = syntax->kind};
  const auto table = fields.extract("table");
  if (!table) return bad_json_field("table", "is missing");
  if (table.mapped().kind != JsonMember::Kind::string) return bad_json_field("table", "must be a string");
  op.table = table.mapped().text;
  TRY_ASSIGN(auto key, take_json_bytes(fields, "key"));
  if (!key) return bad_json_field("key", "is missing");
  TRY(wire::check_key(*key));
  op.key = std::move(*key);
  TRY_ASSIGN(const auto point, take_json_point(fields, 0));
  TRY(take_txn_arguments(fields, op));
  if (!fields.empty())
    return bad_json_field(fields.begin()->first,
                          "is unknown; " + operation.name + " takes table, key, point" + std::string(syntax->fields));
  return input.add(std::move(op), point);
}

void add_txn_record(daemon::Json& json, const TxnInput& input, const model::TxnOp& op, const model::TxnValue& state) {
  const auto key = model::split_point_key(input.dimensions.at(op.table), op.key);
  add_json_key(json.object().member("table", op.table), key.name, key.point);
  json.member("found", state.found);
  if (state.found) json.bytes("value", state.value).member("version", to_string(state.version));
  if (state.found && state.expires_ms) json.member("expires_ms", *state.expires_ms);
  json.end();
}

}  // namespace

base::Result<TxnInput> parse_txn_json(std::string_view text, std::string_view syntax_hint) {
  TxnInput input;
  TRY(for_each_json_item(text, syntax_hint, [&](const JsonItem& item) -> base::Status {
    if (input.ops.size() == model::kTxnOpsMax)
      return base::fail(base::Code::too_large, "the transaction exceeds the limit of " +
                                                   std::to_string(model::kTxnOpsMax) + " operations; divide it");
    input.places.push_back(item.place());
    return add_txn_item(item.text, input);
  }));
  TRY(model::check_txn(input.ops));
  return input;
}

base::Error failed_check_error(const TxnInput& input, const model::TxnReply& reply) {
  if (!reply.failed)
    return {base::Code::condition_failed, "a check failed in an earlier attempt of this request; nothing was applied"};
  const auto& op = input.ops.at(*reply.failed);
  auto text = input.places.at(*reply.failed) + ": the check of table " + op.table + ", key " +
              (input.dimensions.at(op.table) == 0 ? base::escape(op.key) : model::describe_point_key(op.key)) +
              " failed";
  if (reply.current && reply.current->found)
    text += ": the current version is " + to_string(reply.current->version) + " and the value is " +
            base::excerpt(reply.current->value);
  else if (reply.current)
    text += ": the key does not exist";
  return {base::Code::condition_failed, text + "; nothing was applied"};
}

std::string txn_result_json(const TxnInput& input, const model::TxnReply& reply) {
  daemon::Json json;
  json.object().member("committed", reply.committed).member("repeat", reply.repeat.value_or(false));
  if (!reply.committed) {
    const auto error = failed_check_error(input, reply);
    json.member("code", base::code_name(error.code)).member("error", error.text);
    if (reply.failed) json.member("failed", *reply.failed);
    if (reply.failed && reply.current)
      add_txn_record(json.key("current"), input, input.ops.at(*reply.failed), *reply.current);
    return json.end().str();
  }
  json.key("records").array();
  size_t next = 0;
  for (const auto& op : input.ops)
    if (op.op == model::TxnOpKind::get) add_txn_record(json, input, op, reply.values.at(next++));
  return json.end().end().str();
}

std::string lock_check_json(const std::string& table, std::string_view key, size_t dimensions, std::string_view value) {
  const auto parts = model::split_point_key(dimensions, key);
  daemon::Json json;
  add_json_key(json.object().key("check").object().member("table", table), parts.name, parts.point);
  return json.bytes("value", value).end().end().str();
}

}  // namespace cantle::client
