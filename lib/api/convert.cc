#include "lib/api/convert.h"

#include <algorithm>

#include "lib/api/option_names.h"
#include "lib/client/bulk.h"
#include "lib/client/refusals.h"
#include "lib/client/scan/logic/tuple_prefix.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/series.h"
#include "lib/common/model/space/box.h"

namespace cantle::api {

using base::Code;

namespace {

ErrorCode public_code(Code code) {
  switch (code) {
    case Code::not_found: return ErrorCode::not_found;
    case Code::condition_failed: return ErrorCode::condition_failed;
    case Code::no_such_table: return ErrorCode::no_such_table;
    case Code::invalid:
    case Code::conflict:  // the table was recreated with another keyspace
    case Code::identity:
    case Code::usage: return ErrorCode::invalid;
    case Code::too_large: return ErrorCode::too_large;
    case Code::denied: return ErrorCode::denied;
    case Code::stale_route:
    case Code::not_leader:
    case Code::unavailable:
    case Code::no_quorum:
    case Code::catching_up:
    case Code::read_only: return ErrorCode::unavailable;
    case Code::overloaded: return ErrorCode::overloaded;
    case Code::series_old:
    case Code::series_expired:
    case Code::outcome_unknown: return ErrorCode::outcome_unknown;
    case Code::snapshot_too_old:
    case Code::feed_lost: return ErrorCode::expired;
    case Code::cancelled: return ErrorCode::cancelled;
    default: return ErrorCode::server_error;
  }
}

base::Result<model::ScanRequest> selected_records(const std::string& table, const ScanOptions& options) {
  auto keys = client::select_keys(options.prefix, options.prefix.tuple, options.begin, options.end);
  model::ScanRequest request;
  request.table = table;
  request.begin = std::move(keys.begin);
  request.end = std::move(keys.end);
  if (options.box) {
    if (options.box->low.empty() || options.box->low.size() != options.box->high.size())
      return base::fail(Code::invalid, "both corners of a box need one coordinate per dimension");
    request.box = model::format_box(options.box->low, options.box->high);
  }
  request.cursor = options.cursor;
  request.limit = options.limit;
  request.reverse = options.reverse;
  request.keys_only = options.keys_only;
  return request;
}

model::TxnOpKind internal_kind(TxnOp::Kind kind) {
  switch (kind) {
    case TxnOp::Kind::check: return model::TxnOpKind::check;
    case TxnOp::Kind::put: return model::TxnOpKind::put;
    case TxnOp::Kind::remove: return model::TxnOpKind::del;
    case TxnOp::Kind::increment: return model::TxnOpKind::incr;
    case TxnOp::Kind::append: return model::TxnOpKind::append;
    case TxnOp::Kind::check_number: return model::TxnOpKind::compare;
    case TxnOp::Kind::unchanged: return model::TxnOpKind::unchanged;
    case TxnOp::Kind::head:
    case TxnOp::Kind::get: break;
  }
  return model::TxnOpKind::get;
}

}  // namespace

base::Status add_txn_op(client::TxnBuilder& txn, const TxnOp& op) {
  if (op.kind == TxnOp::Kind::unchanged) return txn.add_unchanged(op.value);
  model::TxnOp internal{.op = internal_kind(op.kind),
                        .table = op.table,
                        .key = op.key.name,
                        .value = op.value,
                        .by = op.by,
                        .keep_ttl = op.keep_ttl};
  TRY_ASSIGN(internal.ttl_ms, to_ttl_ms(op.ttl));
  if (op.expect) {
    TRY_ASSIGN(internal.expect, to_internal(*op.expect));
  }
  if (op.kind == TxnOp::Kind::head) internal.head = static_cast<uint32_t>(op.by);
  if (op.kind == TxnOp::Kind::check_number) {
    const auto colon = op.value.find(':');
    TRY_ASSIGN(internal.min, model::parse_number(op.value.substr(0, colon)));
    TRY_ASSIGN(internal.max, model::parse_number(op.value.substr(colon + 1)));
    internal.value.clear();
  }
  return txn.add(std::move(internal), op.key.point);
}

std::optional<Record> txn_record(const Key& key, model::TxnValue state) {
  if (!state.found) return std::nullopt;
  return make_record(key, std::move(state.value), state.version, state.expires_ms.value_or(0));
}

Error to_public(const base::Error& error) {
  const auto message = base::printable(to_string(client::with_stored_hint(error, "--stored")));
  return {public_code(error.code), translate_options(message, Interface::tools, Interface::cpp)};
}

Record make_record(Key key, std::string value, const model::Version& version, uint64_t expires_ms) {
  Record record{std::move(key), std::move(value), to_string(version), {}};
  if (expires_ms != 0) record.expires = Time(Duration(expires_ms));
  return record;
}

Written make_written(const model::WriteReply& reply) {
  Written written{to_string(reply.version), {}, reply.expires_ms.has_value()};
  if (reply.expires_ms.value_or(0) != 0) written.expires = Time(Duration(*reply.expires_ms));
  return written;
}

Page make_page(model::ScanReply reply, size_t dimensions) {
  Page page{{}, std::move(reply.cursor)};
  page.records.reserve(reply.records.size());
  for (auto& record : reply.records) {
    auto key = model::split_point_key(dimensions, record.key);
    page.records.push_back(make_record({std::string(key.name), std::move(key.point)}, std::move(record.value),
                                       record.version, record.expires_ms.value_or(0)));
  }
  return page;
}

TxnResponse make_txn_response(const client::TxnBuilder& txn, client::TxnOutcome outcome) {
  const auto record_of = [&](const model::TxnOp& op, model::TxnValue& state) {
    const auto key = model::split_point_key(txn.dimensions.at(op.table), op.key);
    return txn_record({std::string(key.name), key.point}, std::move(state));
  };
  auto& reply = outcome.reply;
  TxnResponse response;
  response.committed = reply.committed;
  response.results_lost = reply.results_lost == true;
  response.stamp = std::move(outcome.stamp);
  response.retry = std::move(outcome.retry);
  if (reply.failed) response.failed = txn.origins.at(*reply.failed);
  if (reply.failed && reply.current) response.current = record_of(txn.ops.at(*reply.failed), *reply.current);
  if (!reply.committed || response.results_lost) return response;
  if (reply.results) response.results = std::move(*reply.results);
  for (const auto& op : txn.ops) {
    if (op.op != model::TxnOpKind::get) continue;
    auto& state = reply.values.at(response.records.size());
    response.lengths.push_back(state.length.value_or(state.value.size()));
    response.records.push_back(record_of(op, state));
  }
  for (auto& scan : outcome.scans) response.scans.push_back(make_page(std::move(scan.page), scan.dimensions));
  return response;
}

base::Duration to_internal(Duration duration) {
  return std::clamp<Duration>(duration, Duration(1), std::chrono::years(1));
}

model::Level to_internal(Level level) {
  switch (level) {
    case Level::one: return model::Level::one;
    case Level::majority: return model::Level::majority;
    case Level::all: return model::Level::all;
    case Level::linearizable: return model::Level::linearizable;
    case Level::session: return model::Level::session;
    case Level::any: return model::Level::any;
    case Level::table_default: break;
  }
  return model::Level::unspecified;
}

base::Result<model::Expect> to_internal(const Expect& expect) {
  model::Expect result;
  result.absent = expect.kind == Expect::Kind::absent;
  if (expect.kind == Expect::Kind::present) result.present = true;
  if (expect.kind == Expect::Kind::value) result.value = expect.operand;
  if (expect.kind == Expect::Kind::version) {
    const auto version = base::from_hex(expect.operand).and_then(model::Version::from_bytes);
    if (!version) return base::fail(Code::invalid, "the expected version must be 40 hexadecimal digits");
    result.version = *version;
  }
  return result;
}

base::Result<std::optional<uint64_t>> to_ttl_ms(const std::optional<Duration>& ttl) {
  if (!ttl) return std::nullopt;
  if (*ttl == kNeverExpires) return 0;
  if (ttl->count() <= 0)
    return base::fail(Code::invalid, "the TTL must be at least 1 ms, but is " + std::to_string(ttl->count()) +
                                         " ms; use kNeverExpires for a permanent record");
  return static_cast<uint64_t>(ttl->count());
}

base::Result<model::ScanRequest> make_scan(const std::string& table, const ScanOptions& options,
                                           const model::Metadata& map) {
  TRY_ASSIGN(auto request, selected_records(table, options));
  if (!(request.begin.empty() && request.end.empty()) && model::dimensions(map.keyspace) != 0)
    return base::fail(Code::invalid, "a spatial table cannot be scanned by prefix or key range; use a box");
  request.limit = std::min(options.limit, model::kScanRecordsMax);
  request.consistent = options.consistent;
  request.level = options.level == Level::table_default ? model::default_read_level(map, model::Level::majority)
                                                        : to_internal(options.level);
  if (options.consistent && options.level == Level::table_default) request.level = model::Level::majority;
  if (options.consistent && (map.replication != model::Replication::quorum || !model::is_linearizable(request.level)))
    return base::fail(Code::invalid,
                      "a consistent scan is for quorum tables at a linearizable level; omit consistent or the level");
  return request;
}

base::Result<model::ScanRequest> keys_to_delete(const std::string& table, const KeyRange& range) {
  TRY_ASSIGN(auto request, selected_records(table, {range.prefix, range.begin, range.end, range.box}));
  TRY(client::check_bounded(request));
  return request;
}

base::Result<client::TxnBuilder> make_txn(const std::vector<TxnOp>& ops) {
  client::TxnBuilder txn;
  txn.ops.reserve(ops.size());
  for (const auto& op : ops)
    if (auto added = add_txn_op(txn, op); !added)
      return base::fail(std::move(added).error().wrap("operation " + std::to_string(txn.items + 1)));
  return txn;
}

base::Result<client::TxnBuilder> make_txn_request(const TxnRequest& request) {
  TRY_ASSIGN(auto txn, make_txn(request.ops));
  for (const auto& scan : request.scans) {
    TRY_ASSIGN(auto range, make_txn_scan(scan.table, scan.options));
    TRY(txn.add_scan(std::move(range)));
  }
  if (!request.stamp && !request.retry.empty())
    return base::fail(Code::invalid, "retry needs stamp; pass it with the reads");
  if (request.stamp) TRY(txn.request_stamp(request.retry));
  return txn;
}

base::Result<model::ScanRequest> make_txn_scan(const std::string& table, const ScanOptions& options) {
  if (options.consistent || options.level != Level::table_default || options.timeout)
    return base::fail(Code::invalid,
                      "a scan in a transaction does not accept the options consistent, level and timeout");
  return selected_records(table, options);
}

bool is_txn_read(const TxnOp& op) { return internal_kind(op.kind) == model::TxnOpKind::get; }
bool is_txn_write(const TxnOp& op) { return model::is_write(internal_kind(op.kind)); }

}  // namespace cantle::api
