// The `txn` request and its reply. cantle-txn(7) describes the guarantees and cantle-protocol(7) the fields.
//
// A transaction has checks, and either writes or gets. Checks see the state before its writes. Several writes to one
// key apply in order. The request goes to the leader of the first operation's partition, which coordinates it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/model/messages/client_messages.h"

namespace cantle::model {

constexpr uint32_t kTxnFormat = 5;
constexpr size_t kTxnKeysMax = 1000;                  // distinct keys
constexpr size_t kTxnOpsMax = 4000;                   // operations
constexpr size_t kTxnBytesMax = size_t{2} << 20;      // keys and values in the request
constexpr size_t kTxnReadBytesMax = size_t{4} << 20;  // values in the reply

enum class TxnOpKind : uint8_t { check = 1, put = 2, del = 3, incr = 4, append = 5, get = 6 };
constexpr bool is_write(TxnOpKind kind) { return kind != TxnOpKind::check && kind != TxnOpKind::get; }

struct TxnOp {
  static constexpr size_t kListMax = kTxnOpsMax;
  TxnOpKind op = TxnOpKind::get;
  std::string table{}, key{};      // a user key
  std::string value{};             // put, append
  std::optional<Expect> expect{};  // check: exactly one member
  int64_t by = 1;                  // incr
  // put; incr and append if they create the record. Absent: the table's default; 0: never expires.
  std::optional<uint64_t> ttl_ms{};
  std::optional<uint64_t> expires_ms{};   // Unix time; overrides ttl_ms. 0: never expires
  bool keep_ttl = false;                  // put: an existing record keeps its expiry time
  std::optional<TableUuid> table_uuid{};  // STALE_ROUTE with txnseq 0 if the table has been recreated
  CANTLE_FIELDS(op, table, key, value, expect, by, ttl_ms, expires_ms, keep_ttl, table_uuid)
};

struct TxnRequest {
  std::vector<TxnOp> ops;
  TxnSeq txnseq;  // of the caller's map of the first operation's table
  bool hop = true;
  uint32_t deadline_ms = 0;
  std::optional<uint64_t> client{}, series{}, series_low{}, age_ms{};  // as in PutRequest; ignored without writes
  CANTLE_FIELDS(ops, txnseq, hop, deadline_ms, client, series, series_low, age_ms)
};

// The state of a key.
struct TxnValue {
  bool found = false;
  std::string value{};
  Version version{};
  std::optional<uint64_t> expires_ms{};  // Unix time; absent: never
  CANTLE_FIELDS(found, value, version, expires_ms)
  friend bool operator==(const TxnValue&, const TxnValue&) = default;
};

struct TxnReply {
  bool committed = false;  // false: a check failed and nothing was applied
  // The failed check's index in `ops`, and its key's state. Absent in the repeat of a reply that had them.
  std::optional<uint32_t> failed{};
  std::optional<TxnValue> current{};
  std::vector<TxnValue> values{};  // one for each get, in order
  std::optional<bool> repeat{};    // true: an earlier request with this sequence number had this outcome
  CANTLE_FIELDS(committed, failed, current, values, repeat)
};

// invalid or too_large, naming the operation: the list breaks a limit or a rule above.
base::Status check_txn(const std::vector<TxnOp>& ops);

}  // namespace cantle::model
