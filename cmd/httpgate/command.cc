#include "cmd/httpgate/command.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <set>

#include "lib/client/json/fields.h"
#include "lib/client/scan/logic/token.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/model/expiry.h"

namespace cantle::httpgate {

using base::Code;

namespace {

bool has_word(std::string_view words, std::string_view word) {
  while (!words.empty())
    if (base::take_until(words, ' ') == word) return true;
  return false;
}

bool has_parameter(std::string_view query, std::string_view name) {
  while (!query.empty())
    if (auto pair = base::take_until(query, '&'); base::take_until(pair, '=') == name) return true;
  return false;
}

base::Result<std::string> percent_decode(std::string_view text) {
  auto bytes = base::unescape(text);
  if (!bytes) return base::fail(Code::invalid, "bad percent escape in " + base::excerpt(text) + "; write % as %25");
  return bytes;
}

template <class Integer>
base::Result<Integer> parse_integer(std::string_view text) {
  if (const auto value = base::parse_integer<Integer>(text)) return *value;
  return base::fail(Code::invalid, base::excerpt(text) + " is not " +
                                       (std::is_signed_v<Integer> ? "a" : "an unsigned") + " 64-bit integer");
}

base::Result<bool> parse_boolean(std::string_view text) {
  if (text.empty() || text == "1" || http::equals_ignoring_case(text, "true")) return true;
  if (text == "0" || http::equals_ignoring_case(text, "false")) return false;
  return base::fail(Code::invalid, "use true or false");
}

// Level `session` is missing because a stateless gateway does not know what its caller has seen.
base::Result<model::Level> parse_level(std::string_view text) {
  using model::Level;
  for (const auto level : {Level::one, Level::majority, Level::all, Level::linearizable, Level::any})
    if (text == to_string(level)) return level;
  return base::fail(Code::invalid, "use one, majority or all, or for reads linearizable or any");
}

base::Result<base::Duration> parse_timeout(const std::string& text) {
  const auto timeout = daemon::parse_duration(text);
  if (timeout && *timeout >= std::chrono::milliseconds(1) && *timeout <= kTimeoutMax) return *timeout;
  return base::fail(Code::invalid, "use a duration from 1ms to 5m");
}

template <class Field, class T>
base::Status assign(Field& field, base::Result<T> value) {
  TRY_ASSIGN(field, std::move(value));
  return base::ok();
}

base::Status set_parameter(Command& c, std::string_view name, const std::string& value) {
  if (name == "point") return assign(c.point, model::parse_point(value));
  if (name == "ttl") return assign(c.ttl_ms, model::parse_ttl(value));
  if (name == "level") return assign(c.level, parse_level(value));
  if (name == "timeout") return assign(c.timeout, parse_timeout(value));
  if (name == "by") return assign(c.by, parse_integer<int64_t>(value));
  if (name == "limit" || name == "size") return assign(c.limit, parse_integer<uint64_t>(value));
  if (name == "reverse") return assign(c.reverse, parse_boolean(value));
  if (name == "keys_only") return assign(c.keys_only, parse_boolean(value));
  if (name == "consistent") return assign(c.consistent, parse_boolean(value));
  if (name == "stored") return assign(c.stored, parse_boolean(value));
  if (name == "initial") return assign(c.initial, parse_boolean(value));
  if (name == "tuple_prefix") return assign(c.tuple_prefix, parse_boolean(value));
  if (name == "per_partition") return assign(c.per_partition, parse_boolean(value));
  if (name == "keep_ttl") return assign(c.keep_ttl, parse_boolean(value));
  if (name == "report_existed") return assign(c.report_existed, parse_boolean(value));
  if (name == "allow_empty") return assign(c.allow_empty, parse_boolean(value));
  if (name == "dry_run") return assign(c.dry_run, parse_boolean(value));
  // An empty cursor is usually an unset variable, and would silently skip changes.
  if (value.empty() && (name == "from" || name == "box")) return base::fail(Code::invalid, "it is empty");
  // Likewise, an empty prefix or bound would delete too much.
  if (value.empty() && c.operation == Operation::delete_prefix) return base::fail(Code::invalid, "it is empty");
  if (name == "key" && !c.key.empty()) return base::fail(Code::invalid, "the path already has a key");
  if (name == "key") c.key = value;
  if (name == "prefix") c.prefix = value;
  if (name == "begin") c.begin = value;
  if (name == "end") c.end = value;
  if (name == "after") c.after = value;
  if (name == "box") c.box = value;
  if (name == "cursor") return assign(c.cursor, client::from_token_text(value));
  if (name == "token") c.token = value;
  if (name == "from") c.from = value;
  return base::ok();
}

base::Status read_query(std::string_view query, const Route& route, Command& command) {
  std::set<std::string_view> seen;
  while (!query.empty()) {
    auto pair = base::take_until(query, '&');
    if (pair.empty()) continue;
    const auto name = base::take_until(pair, '=');
    if (!has_word(route.parameters, name))
      return base::fail(Code::invalid, "unknown parameter " + base::excerpt(name) + "; " + std::string(route.name) +
                                           " takes: " + std::string(route.parameters));
    if (!seen.insert(name).second) return base::fail(Code::invalid, "parameter " + std::string(name) + " is repeated");
    std::string encoded(pair);
    std::replace(encoded.begin(), encoded.end(), '+', ' ');
    TRY_ASSIGN(const auto value, percent_decode(encoded));
    if (const auto set = set_parameter(command, name, value); !set)
      return base::fail(Code::invalid, "parameter " + std::string(name) + ": " + set.error().text);
  }
  return base::ok();
}

base::Result<const Route*> find_route(std::string_view method, std::string_view resource, bool has_table) {
  base::Error error(Code::usage, "");
  for (const auto& route : kRoutes) {
    if (route.has_table() != has_table) continue;
    if (route.has_key() ? !resource.starts_with(route.path) : resource != route.path) continue;
    if (route.method == (method == "HEAD" ? "GET" : method)) return &route;
    error.detail.append(error.detail.empty() ? "" : ", ").append(route.method == "GET" ? "GET, HEAD" : route.method);
  }
  if (error.detail.empty())
    return base::fail(Code::not_found, "unknown path; records are at /v1/tables/TABLE/records/KEY, see httpgate(8)");
  error.text = "this path takes the methods " + error.detail;
  return base::fail(error);
}

base::Status read_condition(const http::Request& request, Command& command) {
  auto match = request.header("if-match");
  const auto none_match = request.header("if-none-match");
  if (!match && !none_match) return base::ok();
  if (command.operation == Operation::txn)
    return base::fail(Code::invalid, "a transaction takes its conditions as check operations, not as headers");
  if (!takes_condition(command.operation))
    return base::fail(Code::invalid,
                      std::string(command.name) + " cannot be conditional; use PUT or DELETE of one key");
  if (command.report_existed) return base::fail(Code::invalid, "report_existed cannot be combined with a condition");
  if (match ? none_match || match->find(',') != std::string_view::npos : none_match != "*")
    return base::fail(Code::invalid, "a write takes either If-Match with one ETag or *, or If-None-Match: *");
  if (none_match && command.operation == Operation::touch)
    return base::fail(Code::invalid, "touch needs an existing record; remove If-None-Match");
  auto& expect = command.expect.emplace();
  expect.absent = !match;
  if (match == "*") expect.present = true;
  if (!match || match == "*") return base::ok();
  if (match->size() > 1 && match->starts_with('"') && match->ends_with('"'))
    match = match->substr(1, match->size() - 2);
  const auto version = model::Version::from_bytes(base::from_hex(*match).value_or(""));
  if (!version) return base::fail(Code::condition_failed, "If-Match must be a record's ETag: 40 hex digits in quotes");
  expect.version = *version;
  return base::ok();
}

// Records have no modification time, and the response to any other read has no ETag. A read may ignore the headers with
// which caches revalidate, because a full response is always correct.
base::Status refuse_unchecked_conditions(const http::Request& request, const Command& command, bool writes) {
  if (request.header("if-unmodified-since") || (writes && request.header("if-modified-since")))
    return base::fail(Code::invalid, "records have no modification time; use If-Match with the record's ETag");
  if (writes || command.operation == Operation::get) return base::ok();
  if (!request.header("if-match") && request.header("if-none-match") != "*") return base::ok();
  return base::fail(Code::invalid, std::string(command.name) + " cannot be conditional; use GET of one key");
}

base::Status read_sequence(const http::Request& request, Command& command) {
  // A misspelt header would silently turn deduplication off.
  for (const auto& [name, value] : request.headers)
    if ((name.starts_with("cantle-") || name.starts_with("x-cantle-")) &&
        !has_word("cantle-client cantle-series cantle-age-ms", name))
      return base::fail(Code::invalid, "unknown header " + base::excerpt(name) +
                                           "; writes take Cantle-Client, Cantle-Series and Cantle-Age-Ms");
  const auto id = request.header("cantle-client");
  const auto series = request.header("cantle-series");
  const auto age = request.header("cantle-age-ms");
  if (!id && !series && !age) return base::ok();
  if (!command.is_write())
    return base::fail(Code::invalid, "a range delete is not deduplicated; remove Cantle-Client and Cantle-Series");
  if (!id || !series) return base::fail(Code::invalid, "send both Cantle-Client and Cantle-Series, or neither");
  if (id->empty() || id->size() > kClientIdMax)
    return base::fail(Code::invalid, "Cantle-Client must have 1 to " + std::to_string(kClientIdMax) + " characters");
  if (command.per_partition)
    return base::fail(Code::invalid,
                      "per_partition cannot be combined with Cantle-Series; send one batch per partition");
  auto& sequence = command.sequence.emplace();
  // Gateways of all releases must derive the same ID, because a retry may reach any of them.
  sequence.client = std::max<uint64_t>(base::get_u64_be(base::sha256(*id).data()), 1);
  sequence.series = parse_integer<uint64_t>(*series).value_or(0);
  if (sequence.series == 0) return base::fail(Code::invalid, "Cantle-Series must be a positive 64-bit integer");
  const auto age_ms = parse_integer<uint64_t>(age.value_or("0"));
  if (!age_ms) return base::fail(Code::invalid, "Cantle-Age-Ms: " + age_ms.error().text);
  // Never 0, which would promise a first attempt: proxies and HTTP libraries resend requests unchanged.
  sequence.age_ms = std::clamp<uint64_t>(*age_ms, 1, UINT32_MAX);
  return base::ok();
}

// Covers what a write does, but not its timeout, level or age, which a retry may change. Gateways of all releases must
// compute the same digest.
uint64_t request_digest(const http::Request& request, const Command& c) {
  client::TokenWriter fields('D');
  fields.text(c.name).text(c.table).text(c.key).number(c.point.size());
  for (const double coordinate : c.point) fields.number(std::bit_cast<uint64_t>(coordinate));
  fields.number(c.ttl_ms ? *c.ttl_ms + 1 : 0).number(static_cast<uint64_t>(c.by));
  fields.number(c.keep_ttl ? 1 : 0).number(c.report_existed ? 1 : 0);
  fields.text(request.header("if-match").value_or("")).text(request.header("if-none-match").value_or(""));
  fields.number(base::hash128(request.body).low);
  return std::max<uint64_t>(base::hash128(fields.finish()).low, 1);
}

base::Status read_body(const http::Request& request, Command& command) {
  if (!http::equals_ignoring_case(request.header("content-encoding").value_or("identity"), "identity") ||
      request.header("content-range"))
    return base::fail(Code::invalid,
                      "send the whole body, plain or with Content-Encoding: gzip, without Content-Range");
  const auto operation = command.operation;
  if (operation == Operation::watch && request.method == "POST") {
    command.from = request.body.substr(0, request.body.find_last_not_of(" \r\n") + 1);
    if (command.from.empty()) return base::fail(Code::invalid, "the body must be the cursor to resume from");
  } else if (operation == Operation::put || operation == Operation::append) {
    if (request.body.empty() && !command.allow_empty)
      return base::fail(Code::invalid,
                        "the body is empty, so the program that produced it may have failed; to store an empty value, "
                        "add the parameter allow_empty=true");
    if (request.body.size() > model::kValueMax)
      return base::fail(Code::too_large,
                        "the value exceeds the limit of " + std::to_string(model::kValueMax) + " bytes");
  } else if (operation != Operation::batch && operation != Operation::multi_get && operation != Operation::txn &&
             !request.body.empty()) {
    return base::fail(Code::invalid, std::string(command.name) + " takes no body; put parameters in the URL");
  }
  return base::ok();
}

// Many libraries send "application/json, */*" unasked, so a wildcard of the same weight selects JSON lines.
bool prefers_one_object(std::string_view accept) {
  double object = 0, wildcard = 0;
  std::optional<double> lines;
  bool object_first = false;
  while (!accept.empty()) {
    auto item = base::take_until(accept, ',');
    const auto type = client::trim_json_space(base::take_until(item, ';'));
    double weight = 1;
    while (!item.empty())
      if (const auto q = client::trim_json_space(base::take_until(item, ';')); q.starts_with("q="))
        std::from_chars(q.data() + 2, q.data() + q.size(), weight);
    if (type == "*/*" || http::equals_ignoring_case(type, "application/*")) wildcard = weight;
    if (http::equals_ignoring_case(type, "application/json")) object = weight;
    if (!http::equals_ignoring_case(type, "application/x-ndjson")) continue;
    lines = weight;
    object_first = object > 0 && object >= weight;
  }
  return object_first || object > lines.value_or(wildcard);
}

base::Status check_combination(const Command& c) {
  if (!c.cursor.empty() && !c.one_object)
    return base::fail(Code::invalid, "a cursor needs the header Accept: application/json; resume a stream with after");
  if ((c.expect || c.keep_ttl || c.report_existed) && c.level != model::Level::unspecified &&
      c.level != model::Level::majority)
    return base::fail(Code::invalid, "a conditional write, keep_ttl and report_existed always use level majority");
  if (c.operation == Operation::touch && !c.ttl_ms)
    return base::fail(Code::invalid, "touch needs the parameter ttl, such as 30s or never");
  if (c.operation == Operation::delete_prefix && c.prefix.empty() && c.begin.empty() && c.end.empty())
    return base::fail(Code::invalid, "give a key, a prefix, begin or end; to delete all records, drop the table");
  return base::ok();
}

}  // namespace

base::Result<Command> parse_command(const http::Request& request) {
  constexpr std::string_view kTables = "/v1/tables/";
  auto path = request.path();
  const bool has_table = path.starts_with(kTables);
  if (has_table) path.remove_prefix(kTables.size());
  const auto table = has_table ? base::take_until(path, '/') : "";
  std::string resource(path);
  if (has_parameter(request.query(), "key") && has_word("records incr append touch", resource)) resource += '/';
  TRY_ASSIGN(const auto* route, find_route(request.method, resource, has_table));

  Command command;
  command.operation = route->operation;
  command.name = route->name;
  if (!needs_cluster(command.operation)) return command;
  TRY_ASSIGN(command.table, percent_decode(table));
  if (has_table) TRY(model::validate_table_name(command.table));
  TRY_ASSIGN(command.key, percent_decode(resource.substr(route->path.size())));
  TRY(read_query(request.query(), *route, command));
  TRY(read_body(request, command));
  if (command.operation == Operation::scan || command.operation == Operation::multi_get)
    command.one_object = prefers_one_object(request.header("accept").value_or(""));
  const bool writes = command.is_write() || command.operation == Operation::delete_prefix;
  TRY(refuse_unchecked_conditions(request, command, writes));
  if (writes) {
    TRY(read_sequence(request, command));
    TRY(read_condition(request, command));
    if (command.sequence) command.sequence->digest = request_digest(request, command);
  }
  TRY(check_combination(command));
  return command;
}

}  // namespace cantle::httpgate
