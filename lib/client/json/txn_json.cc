#include "lib/client/json/txn_json.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "lib/client/json/fields.h"
#include "lib/client/scan/logic/tuple_prefix.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/wire/client_request.h"

namespace cantle::client {

namespace {

struct TxnSyntax {
  std::string_view name;
  model::TxnOpKind kind;
  std::string_view fields;  // besides table, key and point
};
constexpr std::array<TxnSyntax, 6> kTxnSyntax{{
    {"check", model::TxnOpKind::check, ", version, value, absent, present, min, max"},
    {"put", model::TxnOpKind::put, ", value, ttl, expires_ms, keep_ttl"},
    {"delete", model::TxnOpKind::del, ""},
    {"incr", model::TxnOpKind::incr, ", by, ttl, expires_ms"},
    {"append", model::TxnOpKind::append, ", value, ttl, expires_ms"},
    {"get", model::TxnOpKind::get, ", head"},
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
                      R"(a check needs exactly one of "version", "value", "absent": true, "present": true, )"
                      R"(the bounds "min" and "max", and "unchanged")");
  return expect;
}

base::Status take_txn_lifetime(JsonFields& fields, model::TxnOp& op) {
  const bool states_expiry = fields.contains("expires_ms");
  TRY_ASSIGN(op.expires_ms, take_json_expiry(fields));
  const auto field = fields.extract("ttl");
  if (!field && states_expiry) op.expires_ms = op.expires_ms.value_or(0);  // reads return null for a permanent record
  if (!field) return base::ok();
  if (op.expires_ms) return bad_json_field("ttl", "cannot be combined with expires_ms");
  const auto ttl_ms = model::parse_ttl(field.mapped().text);
  if (!ttl_ms) return bad_json_field("ttl", "is invalid: " + ttl_ms.error().text);
  op.ttl_ms = *ttl_ms;
  return base::ok();
}

base::Result<std::optional<int64_t>> take_txn_number(JsonFields& fields, const std::string& name) {
  const auto field = fields.extract(name);
  if (!field) return std::nullopt;
  const auto number = json_integer(field.mapped());
  if (!number) return bad_json_field(name, "must be a signed 64-bit integer");
  return std::optional(*number);
}

base::Result<std::optional<uint32_t>> take_txn_count(JsonFields& fields, const std::string& name) {
  TRY_ASSIGN(const auto number, take_txn_number(fields, name));
  if (!number) return std::nullopt;
  if (*number < 0) return bad_json_field(name, "must not be negative");
  return static_cast<uint32_t>(std::min<int64_t>(*number, UINT32_MAX));
}

base::Result<std::optional<std::string>> take_txn_string(JsonFields& fields, const std::string& name) {
  const auto field = fields.extract(name);
  if (!field) return std::nullopt;
  if (field.mapped().kind != JsonMember::Kind::string) return bad_json_field(name, "must be a string");
  return std::optional(std::move(field.mapped().text));
}

// Empty if the field is missing.
base::Result<std::string> take_txn_token(JsonFields& fields, const std::string& name) {
  TRY_ASSIGN(const auto text, take_txn_string(fields, name));
  auto bytes = from_token_text(text.value_or(""));
  if (!bytes) return bad_json_field(name, "is invalid: " + bytes.error().text);
  return bytes;
}

base::Result<std::string> take_txn_table(JsonFields& fields) {
  TRY_ASSIGN(auto table, take_txn_string(fields, "table"));
  if (!table) return bad_json_field("table", "is missing");
  return std::move(*table);
}

base::Status check_no_fields_left(const JsonFields& fields, const std::string& hint) {
  return fields.empty() ? base::ok() : bad_json_field(fields.begin()->first, "is unknown; " + hint);
}

base::Status take_txn_bounds(JsonFields& fields, model::TxnOp& op) {
  op.op = model::TxnOpKind::compare;
  TRY_ASSIGN(op.min, take_txn_number(fields, "min"));
  TRY_ASSIGN(op.max, take_txn_number(fields, "max"));
  if (op.min && op.max && *op.min > *op.max) return bad_json_field("min", "is greater than max");
  for (const char* other : {"version", "value", "value_b64", "absent", "present"})
    if (fields.contains(other))
      return bad_json_field(other, "cannot be combined with min or max; add a separate check");
  return base::ok();
}

base::Status add_txn_scan(JsonFields fields, TxnInput& input) {
  model::ScanRequest request;
  TRY_ASSIGN(request.table, take_txn_table(fields));
  TRY_ASSIGN(const auto prefix, take_json_bytes(fields, "prefix"));
  TRY_ASSIGN(const auto tuple, take_json_boolean(fields, "tuple_prefix"));
  TRY_ASSIGN(const auto begin, take_json_bytes(fields, "begin"));
  TRY_ASSIGN(const auto end, take_json_bytes(fields, "end"));
  TRY_ASSIGN(request.box, take_txn_string(fields, "box"));
  TRY_ASSIGN(request.cursor, take_txn_token(fields, "cursor"));
  TRY_ASSIGN(const auto limit, take_txn_count(fields, "limit"));
  TRY_ASSIGN(const auto reverse, take_json_boolean(fields, "reverse"));
  TRY_ASSIGN(const auto keys_only, take_json_boolean(fields, "keys_only"));
  TRY(check_no_fields_left(
      fields, "scan takes table, prefix, tuple_prefix, begin, end, box, cursor, limit, reverse, keys_only"));
  const auto keys = select_keys(prefix.value_or(""), tuple == true, begin.value_or(""), end.value_or(""));
  request.begin = keys.begin;
  request.end = keys.end;
  request.limit = limit.value_or(0);
  request.reverse = reverse == true;
  request.keys_only = keys_only == true;
  return input.add_scan(std::move(request));
}

base::Status add_txn_stamp(JsonFields fields, TxnInput& input) {
  TRY_ASSIGN(const auto retry, take_txn_token(fields, "retry"));
  TRY(check_no_fields_left(fields, "stamp takes retry"));
  return input.request_stamp(retry);
}

base::Status add_txn_unchanged(JsonFields fields, TxnInput& input) {
  TRY_ASSIGN(const auto stamp, take_txn_token(fields, "unchanged"));
  TRY(check_no_fields_left(fields, "unchanged stands alone, because the stamp names its keys and ranges"));
  return input.add_unchanged(stamp);
}

// The fields that depend on the kind of operation.
base::Status take_txn_arguments(JsonFields& fields, model::TxnOp& op) {
  using Kind = model::TxnOpKind;
  if (op.op == Kind::check && (fields.contains("min") || fields.contains("max"))) return take_txn_bounds(fields, op);
  if (op.op == Kind::get) {
    TRY_ASSIGN(op.head, take_txn_count(fields, "head"));
  }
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
  if (op.op == Kind::incr) {
    TRY_ASSIGN(const auto by, take_txn_number(fields, "by"));
    op.by = by.value_or(1);
  }
  return model::is_write(op.op) && op.op != Kind::del ? take_txn_lifetime(fields, op) : base::ok();
}

base::Status add_txn_item(std::string_view item, TxnInput& input) {
  TRY_ASSIGN(const auto outer, parse_json_fields(item));
  if (outer.size() != 1 || !outer.begin()->second.json.starts_with('{'))
    return base::fail(base::Code::invalid, R"(expected one operation, such as {"get": {"table": "t", "key": "k"}})");
  const auto& operation = outer.begin()->second;
  TRY_ASSIGN(auto fields, parse_json_fields(operation.json));
  if (operation.name == "scan") return add_txn_scan(std::move(fields), input);
  if (operation.name == "stamp") return add_txn_stamp(std::move(fields), input);
  if (operation.name == "check" && fields.contains("unchanged")) return add_txn_unchanged(std::move(fields), input);
  const auto* syntax = std::find_if(kTxnSyntax.begin(), kTxnSyntax.end(),
                                    [&](const TxnSyntax& known) { return known.name == operation.name; });
  if (syntax == kTxnSyntax.end())
    return base::fail(base::Code::invalid, "unknown operation " + base::excerpt(operation.name) +
                                               "; use check, put, delete, incr, append, get, scan or stamp");

  model::TxnOp op{.op = syntax->kind};
  TRY_ASSIGN(op.table, take_txn_table(fields));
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
  if (state.found) add_json_expiry(json, state.expires_ms.value_or(0));
  if (state.length) json.member("length", *state.length);
  json.end();
}

void add_txn_failure(daemon::Json& json, const TxnInput& input, const model::TxnReply& reply) {
  const auto error = failed_check_error(input, reply);
  json.member("code", base::code_name(error.code)).member("error", error.text);
  if (!reply.failed) return;
  const size_t index = *reply.failed;
  json.member("failed", index < input.origins.size() ? input.origins[index] : index);
  if (const auto& op = input.ops.at(index); reply.current && !model::is_range_check(op))
    add_txn_record(json.key("current"), input, op, *reply.current);
}

void add_txn_results(daemon::Json& json, const TxnInput& input, const model::TxnReply& reply) {
  json.key("records").array();
  size_t next = 0;
  for (const auto& op : input.ops)
    if (op.op == model::TxnOpKind::get && next < reply.values.size())
      add_txn_record(json, input, op, reply.values[next++]);
  json.end();
  if (reply.results_lost == true) json.member("results_lost", true);
  if (!reply.results || reply.results->empty()) return;
  json.key("results").array();
  for (const auto result : *reply.results) json.number(result);
  json.end();
}

base::Result<TxnInput> parse_txn_items(std::string_view text, std::string_view syntax_hint, ArraySpace space,
                                       bool large) {
  const size_t ops_max = large ? model::kLargeTxnOpsMax : model::kTxnOpsMax;
  TxnInput input;
  TRY(for_each_json_item(text, syntax_hint, [&](const JsonItem& item) -> base::Status {
    if (std::max(input.ops.size(), input.items) >= ops_max)
      return base::fail(base::Code::too_large,
                        "the transaction exceeds the limit of " + std::to_string(ops_max) + " operations; divide it");
    auto added = item.in_array && space == ArraySpace::drop ? add_txn_item(without_json_space(item.text), input)
                                                            : add_txn_item(item.text, input);
    input.places.resize(input.ops.size(), item.place());
    return added;
  }));
  if (!input.ops.empty() || input.items == 0)
    TRY(large ? model::check_large_txn(input.ops) : model::check_txn(input.ops));
  return input;
}

}  // namespace

base::Result<TxnInput> parse_txn_json(std::string_view text, std::string_view syntax_hint, ArraySpace space) {
  return parse_txn_items(text, syntax_hint, space, false);
}

base::Result<TxnInput> parse_large_txn_json(std::string_view text, std::string_view syntax_hint, ArraySpace space) {
  return parse_txn_items(text, syntax_hint, space, true);
}

base::Error failed_check_error(const TxnInput& input, const model::TxnReply& reply) {
  if (!reply.failed)
    return {base::Code::condition_failed, "a check failed in an earlier attempt of this request; nothing was applied"};
  const auto& op = input.ops.at(*reply.failed);
  if (model::is_range_check(op))
    return {base::Code::condition_failed, input.places.at(*reply.failed) + ": a scanned range of table " + op.table +
                                              " may have changed; read it again; nothing was applied"};
  auto text = input.places.at(*reply.failed) + ": the check of table " + op.table + ", key " +
              (input.dimensions.at(op.table) == 0 ? base::escape(op.key) : model::describe_point_key(op.key)) +
              " failed";
  if (reply.current && reply.current->found)
    text += ": the current version is " + to_string(reply.current->version) + " and the value is " +
            base::excerpt(reply.current->value);
  else if (op.op == model::TxnOpKind::unchanged)
    text += ": the key may have been written since it was read";
  else if (reply.current)
    text += ": the key does not exist";
  return {base::Code::condition_failed, text + "; nothing was applied"};
}

std::string txn_outcome_json(const TxnInput& input, const TxnOutcome& outcome) {
  const auto& reply = outcome.reply;
  daemon::Json json;
  json.object().member("committed", reply.committed).member("repeat", reply.repeat.value_or(false));
  reply.committed ? add_txn_results(json, input, reply) : add_txn_failure(json, input, reply);
  if (!outcome.scans.empty()) {
    json.key("scans").array();
    for (size_t i = 0; i < outcome.scans.size(); ++i)
      add_json_page(json, outcome.scans[i].page, outcome.scans[i].dimensions, input.scans.at(i).keys_only);
    json.end();
  }
  if (!outcome.stamp.empty()) json.member("stamp", to_token_text(outcome.stamp));
  if (!outcome.retry.empty()) json.member("retry", to_token_text(outcome.retry));
  return json.end().str();
}

std::string lock_check_json(const std::string& table, std::string_view key, size_t dimensions, std::string_view value) {
  const auto parts = model::split_point_key(dimensions, key);
  daemon::Json json;
  add_json_key(json.object().key("check").object().member("table", table), parts.name, parts.point);
  return json.bytes("value", value).end().end().str();
}

}  // namespace cantle::client
