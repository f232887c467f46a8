#include "cmd/httpgate/openapi.h"

#include <map>
#include <string_view>
#include <vector>

#include "cmd/httpgate/openapi_components.h"
#include "cmd/httpgate/routes.h"
#include "lib/common/base/text.h"
#include "lib/common/base/version.h"
#include "lib/common/daemon/json.h"

namespace cantle::httpgate {

namespace {

void add_reference(daemon::Json& json, std::string_view section, std::string_view name) {
  json.object().member("$ref", "#/components/" + std::string(section) + "/" + std::string(name)).end();
}

void add_parameters(daemon::Json& json, const Route& route, bool key_in_path) {
  const auto op = route.operation;
  std::string names(route.parameters);
  if (key_in_path) names.insert(0, "path.");  // the first parameter is key
  if (route.has_table()) names.insert(0, "path.table ");
  if (op == Operation::get || takes_condition(op)) names += " If-Match";
  if (op == Operation::get || op == Operation::put || op == Operation::del) names += " If-None-Match";
  if (is_write(op)) names += " Cantle-Client Cantle-Series Cantle-Age-Ms";
  json.key("parameters").array();
  for (std::string_view rest = names; !rest.empty();) add_reference(json, "parameters", base::take_until(rest, ' '));
  json.end();
}

void add_responses(daemon::Json& json, const Route& route) {
  const auto op = route.operation;
  const auto error = [&](bool possible, std::string_view status, std::string_view description) {
    if (!possible) return;
    json.key(status).object().member("description", description);
    add_reference(json.key("content").object().key("application/json").object().key("schema"), "schemas", "Error");
    json.end().end().end();
  };
  add_reference(json.key("responses").object().key("200"), "responses", route.result);
  if (op == Operation::get) json.key("304").object().member("description", "If-None-Match matches.").end();
  error(true, "400", "The request is invalid.");
  error(needs_cluster(op), "401", "The token is missing or unknown.");
  error(true, "403", "The token lacks the role, or a web page sent the request.");
  error(route.has_table() || op == Operation::txn, "404", "No such record (NOT_FOUND) or table (NO_SUCH_TABLE).");
  error(true, "408", "The request arrived too slowly.");
  error(is_write(op), "409",
        "Cantle-Series was already used for a different request, the write cannot be deduplicated, or the table was "
        "recreated with another keyspace.");
  error(op == Operation::watch || op == Operation::scan, "410", "The cursor has expired.");
  error(op == Operation::get || op == Operation::batch || takes_condition(op), "412", "The condition failed.");
  if (op == Operation::txn) add_reference(json.key("412"), "responses", "FailedCheck");
  error(true, "413", "The key or body is too large.");
  error((route.has_table() && op != Operation::watch) || op == Operation::txn, "429",
        "The table is at its max_rate; retry after Retry-After seconds.");
  error(true, "431", "The headers are too large.");
  error(true, "501", "The transfer encoding is not supported.");
  error(needs_cluster(op), "502", "A server is faulty.");
  error(true, "503", "The request had no effect; retry after Retry-After seconds.");
  error(is_write(op) || op == Operation::delete_prefix, "504", "The write may have been applied.");
  error(is_write(op) && op != Operation::del && op != Operation::touch, "507",
        "The table has reached its max_bytes and accepts only deletes.");
  json.end();
}

void add_operation(daemon::Json& json, const Route& route, bool key_in_path) {
  std::string method(route.method), id(route.name);
  for (char& c : method) c = static_cast<char>(c - 'A' + 'a');
  if (route.has_key() && !key_in_path) id += "_by_query";
  if (route.operation == Operation::scan && route.path != "scan") id += "_records";
  if (route.operation == Operation::watch && !route.body.empty()) id += "_from_body";
  json.key(method).object().member("operationId", id).member("summary", route.summary);
  if (!needs_cluster(route.operation)) json.key("security").raw("[]");
  add_parameters(json, route, key_in_path);
  if (!route.body.empty()) add_reference(json.key("requestBody"), "requestBodies", route.body);
  add_responses(json, route);
  json.end();
}

std::string describe_api() {
  std::map<std::string, std::vector<const Route*>> paths;
  for (const auto& route : kRoutes) {
    const auto path = (route.has_table() ? "/v1/tables/{table}/" : "") + std::string(route.path);
    paths[path].push_back(&route);
    if (route.has_key()) paths[path + "{key}"].push_back(&route);
  }
  daemon::Json json;
  json.object().member("openapi", "3.0.3");
  json.key("info").object().member("title", "cantle").member("version", CANTLE_VERSION);
  json.member("description", "See httpgate(8). HEAD works wherever GET does; other methods get 405.").end();
  json.key("security").raw(R"([{"token":[]},{}])").key("paths").object();
  for (const auto& [path, routes] : paths) {
    json.key(path).object();
    for (const auto* route : routes) add_operation(json, *route, path.ends_with("{key}"));
    json.end();
  }
  return json.end().key("components").raw(kOpenApiComponents).end().str() + "\n";
}

}  // namespace

const std::string& openapi_description() {
  static const std::string description = describe_api();
  return description;
}

}  // namespace cantle::httpgate
