#include "lib/common/model/messages/txn_messages.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include "lib/common/model/expiry.h"
#include "lib/common/model/far_expiry.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/read_stamp.h"
#include "lib/common/model/txn_state.h"

namespace cantle::model {

namespace {

// Encoded bytes per key in a block of locks, or in a decision's block, apart from names, keys and values.
constexpr size_t kTxnKeyOverhead = 128;

using TxnKeys = std::set<std::pair<std::string_view, std::string_view>>;

// A range is represented by its stamp.
std::string_view counted_key(const TxnOp& op) { return is_range_check(op) ? *op.stamp : op.key; }

TxnKeys distinct_txn_keys(const std::vector<TxnOp>& ops) {
  TxnKeys keys;
  for (const auto& op : ops) keys.emplace(op.table, counted_key(op));
  return keys;
}

base::Status check_read_fields(const TxnOp& op) {
  using base::Code;
  if ((op.head || op.with_stamp) && op.op != TxnOpKind::get)
    return base::fail(Code::invalid, "only get takes head and with_stamp");
  if ((op.min || op.max) != (op.op == TxnOpKind::compare))
    return base::fail(Code::invalid, "a numeric check needs min or max, and no other operation takes them");
  if (op.min && op.max && *op.min > *op.max) return base::fail(Code::invalid, "min is greater than max");
  if (op.stamp.has_value() != (op.op == TxnOpKind::unchanged))
    return base::fail(Code::invalid, "the check 'unchanged' needs a stamp, and no other operation takes one");
  if (!op.stamp) return base::ok();
  TRY_ASSIGN(const auto stamp, decode_stamp(*op.stamp));
  if (stamp.range.has_value() == op.key.empty()) return base::ok();
  return base::fail(Code::invalid,
                    stamp.range ? "the stamp of a scan takes no key" : "the stamp of a get needs its key");
}

base::Status check_txn_op(const TxnOp& op) {
  using base::Code;
  if (op.op < TxnOpKind::check || op.op > TxnOpKind::unchanged)
    return base::fail(Code::invalid,
                      "unknown operation; use check, put, delete, incr, append, get, compare or unchanged");
  if (op.table.empty()) return base::fail(Code::invalid, "the table is missing");
  TRY(check_read_fields(op));
  if (op.key.empty() && !is_range_check(op)) return base::fail(Code::invalid, "the key is empty");
  if (op.key.size() > kKeyMax)
    return base::fail(Code::too_large, "the key has " + std::to_string(op.key.size()) + " bytes; the limit is " +
                                           std::to_string(kKeyMax));
  if (op.value.size() > kValueMax)
    return base::fail(Code::too_large, "the value has " + std::to_string(op.value.size()) + " bytes; the limit is " +
                                           std::to_string(kValueMax));
  if (!op.value.empty() && op.op != TxnOpKind::put && op.op != TxnOpKind::append)
    return base::fail(Code::invalid, "only put and append take a value");
  const bool checks_value = op.op == TxnOpKind::check && op.expect && op.expect->value;
  if ((op.ttl_ms || (op.expires_ms && !checks_value)) && (!is_write(op.op) || op.op == TxnOpKind::del))
    return base::fail(Code::invalid, "only put, incr and append take a TTL");
  if (op.ttl_ms.value_or(0) > kTtlMaxMs || op.expires_ms.value_or(0) > kFarExpiresMaxMs)
    return base::fail(Code::invalid, "the TTL or expiry time is too large; use 0 for a record that never expires");
  if (op.keep_ttl && op.op != TxnOpKind::put) return base::fail(Code::invalid, "only put takes keep_ttl");
  if (op.op != TxnOpKind::check)
    return op.expect ? base::fail(Code::invalid, "only check takes a condition; add a separate check") : base::ok();
  const auto& e = op.expect;
  if (!e || int{e->version.has_value()} + int{e->value.has_value()} + int{e->absent} + int{e->present == true} != 1)
    return base::fail(Code::invalid, "a check needs exactly one of version, value, absent and present");
  return base::ok();
}

base::Status check_numbered_op(const std::vector<TxnOp>& ops, const TxnOp& op) {
  const auto valid = check_txn_op(op);
  if (valid) return base::ok();
  return base::fail(valid.error().code,
                    "operation " + std::to_string(&op - ops.data() + 1) + ": " + valid.error().text);
}

base::Status over_txn_limit(size_t count, const char* what, size_t limit) {
  return base::fail(base::Code::too_large, "the transaction has " + std::to_string(count) + " " + what +
                                               "; the limit is " + std::to_string(limit) + "; divide it");
}

base::Status stamps_with_writes() {
  return base::fail(base::Code::invalid, "a transaction with writes returns no stamps; read in a separate transaction");
}

}  // namespace

void LargeTxnSize::add(const TxnOp& op) {
  ops++;
  bytes += txn_op_bytes(op);
  lock_bytes += op.value.size();
  gets += op.op == TxnOpKind::get;
  increments += op.op == TxnOpKind::incr;
  writes = writes || is_write(op.op);
  stamps = stamps || op.with_stamp == true;
}

void LargeTxnSize::add_key(std::string_view key, std::string_view home) {
  constexpr size_t kLockBytes = 280;
  static_assert(sizeof(TxnEntry) + 2 * (kRoutingKeyMax - kKeyMax) <= kLockBytes);
  keys++;
  lock_bytes += kLockBytes + key.size() + home.size();
}

base::Status LargeTxnSize::check() const {
  if (ops > kLargeTxnOpsMax) return over_txn_limit(ops, "operations", kLargeTxnOpsMax);
  if (keys > kLargeTxnKeysMax) return over_txn_limit(keys, "keys", kLargeTxnKeysMax);
  if (bytes > kLargeTxnBytesMax) return over_txn_limit(bytes, "bytes of keys and values", kLargeTxnBytesMax);
  if (lock_bytes > kLargeTxnLockBytesMax)
    return over_txn_limit(lock_bytes, "bytes of locks and values", kLargeTxnLockBytesMax);
  if (gets > kTxnKeysMax) return over_txn_limit(gets, "gets", kTxnKeysMax);
  if (increments > kLargeTxnIncrementsMax) return over_txn_limit(increments, "increments", kLargeTxnIncrementsMax);
  return stamps ? stamps_with_writes() : base::ok();
}

base::Status check_large_txn(const std::vector<TxnOp>& ops) {
  if (std::ranges::none_of(ops, is_write, &TxnOp::op)) return check_txn(ops);
  LargeTxnSize size;
  for (const auto& op : ops) {
    TRY(check_numbered_op(ops, op));
    size.add(op);
  }
  return size.check();
}

base::Status check_txn(const std::vector<TxnOp>& ops) {
  using base::Code;
  if (ops.empty()) return base::fail(Code::invalid, "the transaction has no operations");
  if (ops.size() > kTxnOpsMax) return over_txn_limit(ops.size(), "operations", kTxnOpsMax);
  size_t bytes = 0, log_bytes = 0, gets = 0;
  bool writes = false, stamps = false;
  for (const auto& op : ops) {
    TRY(check_numbered_op(ops, op));
    log_bytes += op.value.size();
    bytes += txn_op_bytes(op);
    writes = writes || is_write(op.op);
    stamps = stamps || op.with_stamp == true;
    gets += op.op == TxnOpKind::get;
  }
  // The worst division among partitions counts, so that a split cannot break a working application.
  const auto& home = txn_home(ops);
  const auto lock_bytes = [&](std::string_view table, std::string_view key) {
    return kTxnKeyOverhead + key.size() + std::max({key.size(), table.size(), home.table.size() + home.key.size()});
  };
  // Finding repeated keys is slow, and matters only near a limit.
  size_t with_repeats = log_bytes;
  for (const auto& op : ops) with_repeats += lock_bytes(op.table, counted_key(op));
  const auto keys = ops.size() > kTxnKeysMax || with_repeats > kBatchBytesMax ? distinct_txn_keys(ops) : TxnKeys();
  if (keys.size() > kTxnKeysMax) return over_txn_limit(keys.size(), "keys", kTxnKeysMax);
  if (bytes > kTxnBytesMax) return over_txn_limit(bytes, "bytes of keys and values", kTxnBytesMax);
  if (gets > kTxnKeysMax) return over_txn_limit(gets, "gets", kTxnKeysMax);
  if (writes && stamps) return stamps_with_writes();
  for (const auto& [table, key] : keys) log_bytes += lock_bytes(table, key);
  if (log_bytes > kBatchBytesMax) return over_txn_limit(log_bytes, "bytes of locks and values", kBatchBytesMax);
  return base::ok();
}

const TxnOp& txn_home(const std::vector<TxnOp>& ops) {
  const auto keyed = std::ranges::find_if_not(ops, is_range_check);
  return keyed == ops.end() ? ops.front() : *keyed;
}

std::string txn_routing_key(const Metadata& map, const TxnOp& op) {
  return is_range_check(op) ? std::string(stamp_begin(*op.stamp)) : key_mapping(map).routing_key(op.key);
}

}  // namespace cantle::model
