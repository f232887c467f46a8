// The parameters, request bodies, successful responses and schemas that the OpenAPI description refers to.
#pragma once

#include <string_view>

namespace cantle::httpgate {

constexpr std::string_view kOpenApiComponents = R"json({
"securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
"parameters": {
  "path.table": {"name": "table", "in": "path", "required": true, "schema": {"type": "string"}},
  "path.key": {"name": "key", "in": "path", "required": true, "schema": {"type": "string"},
    "description": "Percent-encoded; it may contain slashes."},
  "key": {"name": "key", "in": "query", "required": true, "schema": {"type": "string"},
    "description": "The key, for keys such as .. that clients rewrite in a path."},
  "point": {"name": "point", "in": "query", "schema": {"type": "string"}, "example": "13.40,52.52",
    "description": "In a spatial table, the point of the key or of the parameter after."},
  "box": {"name": "box", "in": "query", "schema": {"type": "string"}, "example": "5:15,47:55",
    "description": "In a spatial table, selects the points in this box."},
  "level": {"name": "level", "in": "query", "description": "Consistency level. The last two are for reads.",
    "schema": {"type": "string", "enum": ["one", "majority", "all", "linearizable", "any"]}},
  "timeout": {"name": "timeout", "in": "query", "schema": {"type": "string"}, "example": "5s",
    "description": "Time limit of each cluster request, including retries, up to 5m."},
  "ttl": {"name": "ttl", "in": "query", "schema": {"type": "string"}, "example": "1h30m",
    "description": "Lifetime of the records written, or never. Required for touch."},
  "keep_ttl": {"name": "keep_ttl", "in": "query", "schema": {"type": "boolean"},
    "description": "An existing record keeps its expiry time. Quorum tables only."},
  "report_existed": {"name": "report_existed", "in": "query", "schema": {"type": "boolean"},
    "description": "Report whether the key existed. Quorum tables only."},
  "by": {"name": "by", "in": "query", "schema": {"type": "integer", "format": "int64", "default": 1}},
  "per_partition": {"name": "per_partition", "in": "query", "schema": {"type": "boolean"},
    "description": "Allow keys in several partitions; only each partition's part is atomic."},
  "dry_run": {"name": "dry_run", "in": "query", "schema": {"type": "boolean"},
    "description": "Count the records and delete nothing."},
  "prefix": {"name": "prefix", "in": "query", "schema": {"type": "string"},
    "description": "Selects the keys with this prefix. Required for a prefix delete."},
  "begin": {"name": "begin", "in": "query", "schema": {"type": "string"}, "description": "Inclusive lower bound."},
  "end": {"name": "end", "in": "query", "schema": {"type": "string"}, "description": "Exclusive upper bound."},
  "after": {"name": "after", "in": "query", "schema": {"type": "string"}, "description": "Resume after this key."},
  "cursor": {"name": "cursor", "in": "query", "schema": {"type": "string"},
    "description": "The field next of the previous page. Repeat the other parameters."},
  "limit": {"name": "limit", "in": "query", "schema": {"type": "integer", "format": "int64", "minimum": 0},
    "description": "Maximum number of records in the response; 0 means no limit."},
  "reverse": {"name": "reverse", "in": "query", "schema": {"type": "boolean"}},
  "keys_only": {"name": "keys_only", "in": "query", "schema": {"type": "boolean"}},
  "consistent": {"name": "consistent", "in": "query", "schema": {"type": "boolean"},
    "description": "Read all records, on all pages, at one instant. Quorum tables only."},
  "stored": {"name": "stored", "in": "query", "schema": {"type": "boolean"},
    "description": "Return encoded Redis values as they are stored, instead of refusing or omitting them."},
  "from": {"name": "from", "in": "query", "schema": {"type": "string"}, "description": "The cursor to resume from."},
  "initial": {"name": "initial", "in": "query", "schema": {"type": "boolean"},
    "description": "Without a cursor, start with the current contents."},
  "If-Match": {"name": "If-Match", "in": "header", "schema": {"type": "string"},
    "description": "The record must have this ETag or, with *, exist."},
  "If-None-Match": {"name": "If-None-Match", "in": "header", "schema": {"type": "string"},
    "description": "With *, the record must not exist. A read also takes ETags."},
  "Cantle-Client": {"name": "Cantle-Client", "in": "header", "schema": {"type": "string", "maxLength": 128},
    "description": "A unique client ID. With Cantle-Series, it makes retries safe on a quorum table."},
  "Cantle-Series": {"name": "Cantle-Series", "in": "header",
    "schema": {"type": "integer", "format": "int64", "minimum": 1},
    "description": "The write's sequence number."},
  "Cantle-Age-Ms": {"name": "Cantle-Age-Ms", "in": "header",
    "schema": {"type": "integer", "format": "int64", "minimum": 0},
    "description": "The time since the write was first sent."}
},
"requestBodies": {
  "Value": {"content": {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}},
  "Cursor": {"required": true, "content": {"text/plain": {"schema": {"type": "string"}}}},
  "Batch": {"required": true, "content": {
    "application/json": {"schema": {"type": "array", "items": {"$ref": "#/components/schemas/Write"}}},
    "application/x-ndjson": {"schema": {"$ref": "#/components/schemas/Write"}}}},
  "Txn": {"required": true, "description": "Checks, reads and writes. See cantle-txn(7).", "content": {
    "application/json": {"schema": {"type": "array", "items": {"$ref": "#/components/schemas/TxnOperation"}}},
    "application/x-ndjson": {"schema": {"$ref": "#/components/schemas/TxnOperation"}}}},
  "Keys": {"required": true, "content": {
    "application/json": {"schema": {"type": "array", "items": {"$ref": "#/components/schemas/Key"}}},
    "application/x-ndjson": {"schema": {"$ref": "#/components/schemas/Key"}}}}
},
"responses": {
  "Value": {"description": "The value.",
    "headers": {"ETag": {"schema": {"type": "string"}},
      "Cantle-Expires-Ms": {"schema": {"type": "integer", "format": "int64"}},
      "Cantle-Lag-Ms": {"schema": {"type": "integer", "format": "int64"}}},
    "content": {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}},
  "Written": {"description": "The write was applied.", "headers": {"ETag": {"schema": {"type": "string"}}},
    "content": {"application/json": {"schema": {"$ref": "#/components/schemas/WriteResult"}}}},
  "TxnResult": {"description": "The transaction committed.", "content": {"application/json": {"schema": {
    "type": "object", "required": ["committed", "repeat", "records"], "properties": {
      "committed": {"type": "boolean", "enum": [true]},
      "repeat": {"type": "boolean", "description": "An earlier attempt was applied."},
      "results": {"type": "array", "items": {"type": "integer", "format": "int64"},
        "description": "The new value after each incr, in order."},
      "results_lost": {"type": "boolean", "description": "A repeat has no records or results."},
      "scans": {"type": "array", "items": {"$ref": "#/components/schemas/Page"}},
      "stamp": {"type": "string", "description": "For the check unchanged."},
      "records": {"type": "array", "items": {"$ref": "#/components/schemas/TxnRecord"},
        "description": "One for each get, in order."}}}}}},
  "FailedCheck": {"description": "A check failed, and nothing was applied.", "content": {"application/json": {
    "schema": {"type": "object", "required": ["committed", "repeat", "code", "error"], "properties": {
      "committed": {"type": "boolean", "enum": [false]},
      "repeat": {"type": "boolean", "description": "An earlier attempt failed; failed and current are absent."},
      "code": {"type": "string"}, "error": {"type": "string"},
      "failed": {"type": "integer", "format": "int64",
        "description": "The index of the check among the operations, from 0."},
      "retry": {"type": "string", "description": "For the operation stamp of the next attempt."},
      "current": {"$ref": "#/components/schemas/TxnRecord"}}}}}},
  "Records": {"description": "One object, or one record per line. After a failure, the response is truncated.",
    "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Page"}},
    "application/x-ndjson": {"schema": {"anyOf": [
      {"$ref": "#/components/schemas/Record"}, {"$ref": "#/components/schemas/Error"}]}}}},
  "Events": {"description": "One event per line. After a failure, the response is truncated.",
    "content": {"application/x-ndjson": {"schema": {"anyOf": [
      {"$ref": "#/components/schemas/Event"}, {"$ref": "#/components/schemas/Error"}]}}}},
  "Count": {"description": "The number of records.", "content": {"application/json": {"schema": {
    "type": "object", "required": ["count"],
    "properties": {"count": {"type": "integer", "format": "int64"}, "dry_run": {"type": "boolean"}}}}}},
  "Tables": {"description": "The tables that the caller may use.", "content": {"application/json": {"schema": {
    "type": "object", "required": ["tables"],
    "properties": {"tables": {"type": "array", "items": {"$ref": "#/components/schemas/Table"}}}}}}},
  "Health": {"description": "The gateway is running.", "content": {"application/json": {"schema": {
    "type": "object", "properties": {"status": {"type": "string"},
      "connections": {"type": "integer", "format": "int64"},
      "tokens": {"type": "integer", "format": "int64"}, "watches": {"type": "integer", "format": "int64"}}}}}},
  "Ready": {"description": "The gateway reaches the cluster and is not shutting down.", "content": {
    "application/json": {"schema": {"type": "object", "properties": {"status": {"type": "string"}}}}}},
  "Description": {"description": "This document.", "content": {"application/json": {"schema": {"type": "object"}}}}
},
"schemas": {
  "Error": {"type": "object", "required": ["code", "error"], "properties": {
    "type": {"type": "string", "enum": ["error"], "description": "Present in the last line of a stream."},
    "code": {"type": "string", "description": "See cantle-protocol(7)."}, "error": {"type": "string"}}},
  "Point": {"type": "array", "items": {"type": "number"}},
  "Key": {"oneOf": [{"type": "string"}, {"type": "object", "properties": {"key": {"type": "string"},
    "key_b64": {"type": "string", "format": "byte"}, "point": {"$ref": "#/components/schemas/Point"}}}]},
  "Write": {"type": "object", "properties": {
    "key": {"type": "string"}, "key_b64": {"type": "string", "format": "byte"},
    "value": {"description": "A string, or other JSON to store as text."},
    "value_b64": {"type": "string", "format": "byte"},
    "deleted": {"type": "boolean"}, "point": {"$ref": "#/components/schemas/Point"},
    "expires_ms": {"type": "integer", "format": "int64", "nullable": true,
                   "description": "Unix time, or 0 for never. Null: never, unless the request has a ttl."},
    "version": {"type": "string", "description": "A condition: the key must have this version."}}},
  "TxnOperation": {"type": "object", "minProperties": 1, "maxProperties": 1, "properties": {
    "check": {"$ref": "#/components/schemas/TxnArguments"}, "put": {"$ref": "#/components/schemas/TxnArguments"},
    "delete": {"$ref": "#/components/schemas/TxnArguments"}, "incr": {"$ref": "#/components/schemas/TxnArguments"},
    "append": {"$ref": "#/components/schemas/TxnArguments"}, "get": {"$ref": "#/components/schemas/TxnArguments"},
    "scan": {"$ref": "#/components/schemas/TxnScan"},
    "stamp": {"type": "object", "properties": {"retry": {"type": "string"}}}}},
  "TxnScan": {"type": "object", "required": ["table"], "properties": {"table": {"type": "string"},
    "prefix": {"type": "string"}, "prefix_b64": {"type": "string", "format": "byte"},
    "begin": {"type": "string"}, "begin_b64": {"type": "string", "format": "byte"},
    "end": {"type": "string"}, "end_b64": {"type": "string", "format": "byte"},
    "box": {"type": "string"}, "cursor": {"type": "string"}, "limit": {"type": "integer", "format": "int64"},
    "reverse": {"type": "boolean"}, "keys_only": {"type": "boolean"}}},
  "TxnArguments": {"type": "object", "description": "Needs table and key, except with unchanged.", "properties": {
    "table": {"type": "string"}, "key": {"type": "string"}, "key_b64": {"type": "string", "format": "byte"},
    "point": {"$ref": "#/components/schemas/Point"},
    "value": {"description": "check, put, append: a string, or other JSON as text."},
    "value_b64": {"type": "string", "format": "byte"},
    "version": {"type": "string", "description": "check: the record has this version."},
    "absent": {"type": "boolean", "enum": [true], "description": "check: the key does not exist."},
    "present": {"type": "boolean", "enum": [true], "description": "check: the key exists."},
    "min": {"type": "integer", "format": "int64", "description": "check: the value is at least this number."},
    "max": {"type": "integer", "format": "int64", "description": "check: the value is at most this number."},
    "unchanged": {"type": "string", "description": "check: the reads that returned this stamp are still current."},
    "head": {"type": "integer", "format": "int64", "description": "get: return the length and this many bytes."},
    "by": {"type": "integer", "format": "int64", "description": "incr: the amount; 1 if absent."},
    "ttl": {"type": "string", "example": "1h30m", "description": "put, incr, append: the lifetime, or never."},
    "expires_ms": {"type": "integer", "format": "int64", "description": "Instead of ttl: Unix time, or 0 for never."},
    "keep_ttl": {"type": "boolean", "description": "put: an existing record keeps its expiry time."}}},
  "TxnRecord": {"type": "object", "required": ["table", "key", "found"], "properties": {
    "table": {"type": "string"}, "key": {"type": "string"}, "key_b64": {"type": "string", "format": "byte"},
    "point": {"$ref": "#/components/schemas/Point"}, "found": {"type": "boolean"},
    "length": {"type": "integer", "format": "int64", "description": "With head: of the whole value."},
    "value": {"type": "string"}, "value_b64": {"type": "string", "format": "byte"},
    "version": {"type": "string"}, "expires_ms": {"type": "integer", "format": "int64"}}},
  "WriteResult": {"type": "object", "properties": {
    "version": {"type": "string"},
    "versions": {"type": "array", "items": {"type": "string"}, "description": "batch: of each record, in order."},
    "operations": {"type": "integer", "format": "int64", "description": "batch: the number of records."},
    "value": {"type": "integer", "format": "int64", "description": "incr: the new value."},
    "length": {"type": "integer", "format": "int64", "description": "append: the new length."},
    "existed": {"type": "boolean", "description": "delete with report_existed."},
    "expires_ms": {"type": "integer", "format": "int64", "description": "Unix time, or 0 for never."},
    "repeat": {"type": "boolean", "description": "An earlier request with this Cantle-Series was applied."}}},
  "Record": {"type": "object", "required": ["key"], "properties": {
    "key": {"type": "string"}, "key_b64": {"type": "string", "format": "byte"},
    "value": {"type": "string"}, "value_b64": {"type": "string", "format": "byte"},
    "point": {"$ref": "#/components/schemas/Point"}, "version": {"type": "string"},
    "expires_ms": {"type": "integer", "format": "int64"},
    "found": {"type": "boolean", "description": "multi-get: false for a missing key, otherwise absent."}}},
  "Page": {"type": "object", "required": ["records"], "properties": {
    "records": {"type": "array", "items": {"$ref": "#/components/schemas/Record"}},
    "next": {"type": "string", "description": "scan: the cursor of the next page; absent on the last one."}}},
  "Event": {"type": "object", "required": ["type"], "properties": {
    "type": {"type": "string", "enum": ["put", "delete", "synced", "progress"]}, "cursor": {"type": "string"},
    "key": {"type": "string"}, "key_b64": {"type": "string", "format": "byte"},
    "value": {"type": "string"}, "value_b64": {"type": "string", "format": "byte"},
    "point": {"$ref": "#/components/schemas/Point"}, "version": {"type": "string"},
    "expires_ms": {"type": "integer", "format": "int64"}, "expired": {"type": "boolean"},
    "value_omitted": {"type": "boolean"}}},
  "Table": {"type": "object", "properties": {
    "name": {"type": "string"}, "replication": {"type": "string", "enum": ["push", "quorum"]},
    "keyspace": {"type": "string"}, "partitions": {"type": "integer", "format": "int64"},
    "ttl_ms": {"type": "integer", "format": "int64", "description": "The default TTL, or 0 for none."}}}
}})json";

}  // namespace cantle::httpgate
