#include "lib/api/convert.h"

#include <algorithm>

#include "lib/base/bytes.h"
#include "lib/base/printable.h"
#include "lib/model/default_levels.h"
#include "lib/model/space/box.h"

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

std::string prefix_end(std::string prefix) {
  prefix.erase(prefix.find_last_not_of('\xff') + 1);
  if (!prefix.empty()) ++prefix.back();
  return prefix;
}

model::TxnOpKind internal_kind(TxnOp::Kind kind) {
  switch (kind) {
    case TxnOp::Kind::check: return model::TxnOpKind::check;
    case TxnOp::Kind::put: return model::TxnOpKind::put;
    case TxnOp::Kind::remove: return model::TxnOpKind::del;
    case TxnOp::Kind::increment: return model::TxnOpKind::incr;
    case TxnOp::Kind::append: return model::TxnOpKind::append;
    case TxnOp::Kind::get: break;
  }
  return model::TxnOpKind::get;
}

base::Status add_txn_op(client::TxnBuilder& txn, const TxnOp& op) {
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
  return txn.add(std::move(internal), op.key.point);
}

std::optional<Record> txn_record(const Key& key, model::TxnValue state) {
  if (!state.found) return std::nullopt;
  return make_record(key, std::move(state.value), state.version, state.expires_ms.value_or(0));
}

}  // namespace

Error to_public(const base::Error& error) { return {public_code(error.code), base::printable(to_string(error))}; }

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

TxnResult make_txn_result(const std::vector<TxnOp>& ops, model::TxnReply reply) {
  TxnResult result{.committed = reply.committed, .failed = reply.failed};
  if (reply.failed && reply.current) result.current = txn_record(ops.at(*reply.failed).key, std::move(*reply.current));
  if (!reply.committed) return result;
  for (const auto& op : ops)
    if (op.kind == TxnOp::Kind::get)
      result.records.push_back(txn_record(op.key, std::move(reply.values.at(result.records.size()))));
  return result;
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
  if (ttl->count() < 0) return base::fail(Code::invalid, "the TTL must not be negative");
  return static_cast<uint64_t>(ttl->count());
}

base::Result<model::ScanRequest> make_scan(const ScanOptions& options, const model::Metadata& map) {
  const bool range = !options.begin.empty() || !options.end.empty(), prefix = !options.prefix.empty();
  if (range && prefix) return base::fail(Code::invalid, "a scan takes a prefix or a key range, not both");
  if ((range || prefix) && model::dimensions(map.keyspace) != 0)
    return base::fail(Code::invalid, "a spatial table cannot be scanned by prefix or key range; use a box");
  model::ScanRequest request;
  request.begin = prefix ? options.prefix : options.begin;
  request.end = prefix ? prefix_end(options.prefix) : options.end;
  if (options.box) {
    if (options.box->low.empty() || options.box->low.size() != options.box->high.size())
      return base::fail(Code::invalid, "both corners of a box need one coordinate per dimension");
    request.box = model::format_box(options.box->low, options.box->high);
  }
  request.cursor = options.cursor;
  request.limit = std::min(options.limit, model::kScanRecordsMax);
  request.reverse = options.reverse;
  request.keys_only = options.keys_only;
  request.consistent = options.consistent;
  request.level = options.level == Level::table_default ? model::default_read_level(map, model::Level::majority)
                                                        : to_internal(options.level);
  if (options.consistent && options.level == Level::table_default) request.level = model::Level::majority;
  return request;
}

base::Result<client::TxnBuilder> make_txn(const std::vector<TxnOp>& ops) {
  client::TxnBuilder txn;
  for (const auto& op : ops)
    if (auto added = add_txn_op(txn, op); !added)
      return base::fail(std::move(added).error().wrap("operation " + std::to_string(txn.ops.size() + 1)));
  return txn;
}

}  // namespace cantle::api
