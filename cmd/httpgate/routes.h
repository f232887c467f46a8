// The routes of the API. Requests are matched against this table, and the OpenAPI description is generated from it.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace cantle::httpgate {

enum class Operation : uint8_t {
  get,
  put,
  del,
  incr,
  append,
  touch,
  batch,
  txn,
  scan,
  page,
  watch,
  multi_get,
  count,
  leader,
  delete_prefix,
  tables,
  health,
  openapi,
  ready
};

// The writes that are one request to the cluster, and so can carry a sequence number.
constexpr bool is_write(Operation op) { return op >= Operation::put && op <= Operation::txn; }
constexpr bool takes_condition(Operation op) {
  return op == Operation::put || op == Operation::del || op == Operation::touch;
}
constexpr bool needs_cluster(Operation op) {
  return op != Operation::health && op != Operation::openapi && op != Operation::ready;
}

struct Route {
  std::string_view method;
  std::string_view path;  // if relative, it follows /v1/tables/TABLE/; a key follows a final slash
  Operation operation;
  std::string_view name;          // for metrics and errors
  std::string_view parameters;    // separated by spaces
  std::string_view body, result;  // names of OpenAPI request bodies and responses; an empty `body`: none
  std::string_view summary;

  constexpr bool has_table() const { return !path.starts_with('/'); }
  constexpr bool has_key() const { return path.ends_with('/'); }
};

constexpr std::string_view kScanParameters =
    "prefix tuple_prefix begin end after cursor point box limit reverse keys_only consistent stored level timeout";
inline constexpr std::array<Route, 21> kRoutes{{
    {"GET", "records/", Operation::get, "get", "key point stored level timeout", "", "Value", "Read a record"},
    {"PUT", "records/", Operation::put, "put", "key point ttl keep_ttl allow_empty level timeout", "Value", "Written",
     "Write a record"},
    {"DELETE", "records/", Operation::del, "delete", "key point report_existed level timeout", "", "Written",
     "Delete a record"},
    {"POST", "incr/", Operation::incr, "incr", "key by point ttl timeout", "", "Written", "Add to a counter"},
    {"POST", "append/", Operation::append, "append", "key point ttl allow_empty timeout", "Value", "Written",
     "Append to a value"},
    {"POST", "touch/", Operation::touch, "touch", "key point ttl timeout", "", "Written", "Give a record a new TTL"},
    {"POST", "batch", Operation::batch, "batch", "per_partition ttl level timeout", "Batch", "Written",
     "Write several records atomically"},
    {"POST", "get", Operation::multi_get, "multi_get", "stored level timeout", "Keys", "Records",
     "Read several records"},
    {"GET", "records", Operation::scan, "scan", kScanParameters, "", "Records", "Stream records (an alias of scan)"},
    {"DELETE", "records", Operation::delete_prefix, "delete_prefix",
     "prefix tuple_prefix begin end dry_run level timeout", "", "Count",
     "Delete the records with a prefix or in a key range"},
    {"GET", "scan", Operation::scan, "scan", kScanParameters, "", "Records", "Stream records"},
    {"GET", "page", Operation::page, "page",
     "prefix tuple_prefix begin end box size token reverse keys_only stored level timeout", "", "Page",
     "Read one page of records"},
    {"GET", "count", Operation::count, "count", "prefix tuple_prefix begin end box level timeout", "", "Count",
     "Count records"},
    {"GET", "leader/", Operation::leader, "leader", "key point timeout", "", "Leader",
     "Read the leader of an election"},
    {"GET", "watch", Operation::watch, "watch", "prefix tuple_prefix box from initial stored timeout", "", "Events",
     "Stream changes"},
    {"POST", "watch", Operation::watch, "watch", "prefix tuple_prefix box stored timeout", "Cursor", "Events",
     "Stream changes from a long cursor"},
    {"POST", "/v1/txn", Operation::txn, "txn", "stored timeout", "Txn", "TxnResult", "Run a transaction"},
    {"GET", "/v1/tables", Operation::tables, "tables", "timeout", "", "Tables", "List the tables"},
    {"GET", "/v1/health", Operation::health, "health", "", "", "Health", "Check the gateway"},
    {"GET", "/v1/openapi.json", Operation::openapi, "openapi", "", "", "Description", "Get this description"},
    {"GET", "/v1/ready", Operation::ready, "ready", "", "", "Ready", "Check that the gateway can serve requests"},
}};

}  // namespace cantle::httpgate
