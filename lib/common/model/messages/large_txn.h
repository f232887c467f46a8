// Large transactions: those with writes that exceed the limits of one `txn` request. See design/transactions.md.
//
// The client sends one in pieces, each a valid TxnRequest, with the method txn.add. The first piece has the operations
// on txn_home()'s key. The other keys follow by table and routing key, each within one piece, and then the range
// checks.
#pragma once

#include <string_view>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::model {

constexpr std::string_view kTxnAdd = "txn.add";
constexpr size_t kLargeTxnKeysMax = 1000000;  // distinct keys, and ranges
constexpr size_t kLargeTxnOpsMax = 2000000;
constexpr size_t kLargeTxnIncrementsMax = 100000;            // their results must fit in the reply
constexpr size_t kLargeTxnBytesMax = size_t{192} << 20;      // the sum of txn_op_bytes()
constexpr size_t kLargeTxnLockBytesMax = size_t{512} << 20;  // of one transaction, and of all on a server
constexpr base::Duration kLargeTxnTimeout = std::chrono::seconds(60);

inline size_t txn_op_bytes(const TxnOp& op) {
  return op.key.size() + op.value.size() + (op.stamp ? op.stamp->size() : 0) +
         (op.expect && op.expect->value ? op.expect->value->size() : 0);
}

// Counts a large transaction against its limits.
struct LargeTxnSize {
  void add(const TxnOp& op);
  // `home` is the transaction's home key, which every lock repeats.
  void add_key(std::string_view key, std::string_view home);
  base::Status check() const;

  size_t ops = 0, keys = 0, bytes = 0, lock_bytes = 0, gets = 0, increments = 0;
  bool writes = false, stamps = false;
};

// Like check_txn(), but a transaction with writes has the limits above. It does not count the distinct keys.
base::Status check_large_txn(const std::vector<TxnOp>& ops);

}  // namespace cantle::model
