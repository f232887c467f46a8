#include "lib/model/messages/txn_messages.h"

#include <set>
#include <string_view>
#include <utility>

#include "lib/model/expiry.h"

namespace cantle::model {

namespace {

base::Status check_txn_op(const TxnOp& op) {
  using base::Code;
  if (op.op < TxnOpKind::check || op.op > TxnOpKind::get)
    return base::fail(Code::invalid, "unknown operation; use check, put, delete, incr, append or get");
  if (op.table.empty()) return base::fail(Code::invalid, "the table is missing");
  if (op.key.empty()) return base::fail(Code::invalid, "the key is empty");
  if (op.key.size() > kKeyMax)
    return base::fail(Code::too_large, "the key has " + std::to_string(op.key.size()) + " bytes; the limit is " +
                                           std::to_string(kKeyMax));
  if (op.value.size() > kValueMax)
    return base::fail(Code::too_large, "the value has " + std::to_string(op.value.size()) + " bytes; the limit is " +
                                           std::to_string(kValueMax));
  if (!op.value.empty() && op.op != TxnOpKind::put && op.op != TxnOpKind::append)
    return base::fail(Code::invalid, "only put and append take a value");
  if ((op.ttl_ms || op.expires_ms) && (!is_write(op.op) || op.op == TxnOpKind::del))
    return base::fail(Code::invalid, "only put, incr and append take a TTL");
  if (op.ttl_ms.value_or(0) > kTtlMaxMs || op.expires_ms.value_or(0) > kExpiresMaxMs)
    return base::fail(Code::invalid, "the TTL or expiry time is too large; use 0 for a record that never expires");
  if (op.keep_ttl && op.op != TxnOpKind::put) return base::fail(Code::invalid, "only put takes keep_ttl");
  if (op.op != TxnOpKind::check)
    return op.expect ? base::fail(Code::invalid, "only check takes a condition; add a separate check") : base::ok();
  const auto& e = op.expect;
  if (!e || int{e->version.has_value()} + int{e->value.has_value()} + int{e->absent} + int{e->present == true} != 1)
    return base::fail(Code::invalid, "a check needs exactly one of version, value, absent and present");
  return base::ok();
}

}  // namespace

base::Status check_txn(const std::vector<TxnOp>& ops) {
  using base::Code;
  const auto over = [](size_t count, const char* what, size_t limit) {
    return base::fail(Code::too_large, "the transaction has " + std::to_string(count) + " " + what + "; the limit is " +
                                           std::to_string(limit) + "; divide it");
  };
  if (ops.empty()) return base::fail(Code::invalid, "the transaction has no operations");
  if (ops.size() > kTxnOpsMax) return over(ops.size(), "operations", kTxnOpsMax);
  std::set<std::pair<std::string_view, std::string_view>> keys;
  size_t bytes = 0;
  bool writes = false, gets = false;
  for (const auto& op : ops) {
    if (auto valid = check_txn_op(op); !valid)
      return base::fail(valid.error().code,
                        "operation " + std::to_string(&op - ops.data() + 1) + ": " + valid.error().text);
    keys.emplace(op.table, op.key);
    bytes += op.key.size() + op.value.size() + (op.expect && op.expect->value ? op.expect->value->size() : 0);
    writes = writes || is_write(op.op);
    gets = gets || op.op == TxnOpKind::get;
  }
  if (keys.size() > kTxnKeysMax) return over(keys.size(), "keys", kTxnKeysMax);
  if (bytes > kTxnBytesMax) return over(bytes, "bytes of keys and values", kTxnBytesMax);
  if (writes && gets)
    return base::fail(Code::invalid,
                      "a transaction cannot have both gets and writes; read first, then write with version checks");
  return base::ok();
}

}  // namespace cantle::model
