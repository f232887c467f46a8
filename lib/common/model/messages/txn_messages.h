// The `txn` request and its reply. cantle-txn(7) describes the guarantees and cantle-protocol(7) the fields.
//
// Checks and gets see the state before the transaction's writes. Several writes to one key apply in order. The request
// goes to the leader of txn_home()'s partition, which coordinates it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/messages/client_messages.h"

namespace cantle::model {

constexpr size_t kTxnKeysMax = 10000;                 // distinct keys, and ranges
constexpr size_t kTxnOpsMax = 40000;                  // operations
constexpr size_t kTxnBasicKeysMax = 1000;             // this many checks always fit in one transaction
constexpr size_t kTxnBytesMax = size_t{2} << 20;      // keys and values in the request
constexpr size_t kTxnReadBytesMax = size_t{4} << 20;  // values in the reply

enum class TxnOpKind : uint8_t {
  check = 1,
  put = 2,
  del = 3,
  incr = 4,
  append = 5,
  get = 6,
  compare = 7,    // a check of the value as a number; an absent key counts as 0
  unchanged = 8,  // a check that nothing was written since `stamp`: to `key` or, without one, to a scan page's range
};
constexpr bool is_write(TxnOpKind kind) { return kind >= TxnOpKind::put && kind <= TxnOpKind::append; }
constexpr bool is_check(TxnOpKind kind) { return !is_write(kind) && kind != TxnOpKind::get; }

struct TxnOp {
  static constexpr size_t kListMax = kTxnOpsMax;
  static constexpr bool kOmitDefaults = true;
  TxnOpKind op = TxnOpKind::get;
  std::string table{}, key{};      // a user key
  std::string value{};             // put, append
  std::optional<Expect> expect{};  // check: exactly one member
  int64_t by = 1;                  // incr
  // put; incr and append if they create the record. Absent: the table's default; 0: never expires.
  std::optional<uint64_t> ttl_ms{};
  // Unix time; overrides ttl_ms. 0: never expires. In a check of a value, the expiry time that the record must have.
  std::optional<uint64_t> expires_ms{};
  bool keep_ttl = false;                  // put: an existing record keeps its expiry time
  std::optional<TableUuid> table_uuid{};  // STALE_ROUTE with txnseq 0 if the table has been recreated
  std::optional<int64_t> min{}, max{};    // compare: inclusive; at least one
  std::optional<std::string> stamp{};     // unchanged: from TxnValue or ScanReply
  std::optional<uint32_t> head{};         // get: return the value's length, and at most this many of its first bytes
  std::optional<bool> with_stamp{};       // get, in a transaction without writes
  CANTLE_FIELDS(op, table, key, value, expect, by, ttl_ms, expires_ms, keep_ttl, table_uuid, min, max, stamp, head,
                with_stamp)
};
inline bool is_range_check(const TxnOp& op) { return op.op == TxnOpKind::unchanged && op.key.empty(); }
// A write that does not depend on the key's record.
inline bool is_blind_write(const TxnOp& op) {
  return op.op == TxnOpKind::del || (op.op == TxnOpKind::put && !op.keep_ttl);
}

// The place of a txn.add request in a large transaction (large_txn.h).
struct TxnPiece {
  AttemptId upload{};  // random
  uint32_t index = 0, count = 0;
  CANTLE_FIELDS(upload, index, count)
};

struct TxnRequest {
  std::vector<TxnOp> ops;
  TxnSeq txnseq;  // of the caller's map of txn_home()'s table
  bool hop = true;
  uint32_t deadline_ms = 0;
  std::optional<uint64_t> client{}, series{}, series_low{}, age_ms{};  // as in PutRequest; ignored without writes
  std::optional<Reservation> reservation{};  // with hold_ms, only in a transaction without writes
  std::optional<bool> fail_fast{};           // return UNAVAILABLE and NO_QUORUM instead of retrying
  std::optional<bool> partial{};    // gets only: skip the keys that are being written instead of waiting or retrying
  std::optional<bool> drain{};      // it helps to empty its tables, so it may exceed their max_bytes by a margin
  std::optional<bool> renew{};      // the reservation's hold_ms counts from now, even if it is already held
  std::optional<TxnPiece> piece{};  // txn.add only
  CANTLE_FIELDS(ops, txnseq, hop, deadline_ms, client, series, series_low, age_ms, reservation, fail_fast, partial,
                drain, renew, piece)
};

// The state of a key.
struct TxnValue {
  bool found = false;
  std::string value{};
  Version version{};
  std::optional<uint64_t> expires_ms{};  // Unix time; absent: never
  std::optional<uint64_t> length{};      // with `head`, if found
  std::optional<std::string> stamp{};    // with_stamp
  std::optional<bool> skipped{};         // true: a partial read has no result for the key
  CANTLE_FIELDS(found, value, version, expires_ms, length, stamp, skipped)
  friend bool operator==(const TxnValue&, const TxnValue&) = default;
};

struct TxnReply {
  bool committed = false;  // false: a check failed and nothing was applied
  // The failed check's index in `ops`, and its key's state if it has a key. Absent in a repeat.
  std::optional<uint32_t> failed{};
  std::optional<TxnValue> current{};
  std::vector<TxnValue> values{};                 // one for each get, in order
  std::optional<bool> repeat{};                   // true: an earlier request with this sequence number had this outcome
  std::optional<std::vector<int64_t>> results{};  // the new value after each incr, in order
  // true: it committed, but `values` and `results` are missing, because this is a repeat or a server is older.
  std::optional<bool> results_lost{};
  std::optional<uint32_t> next_piece{};   // txn.add: there is no outcome yet; send this piece
  std::optional<uint64_t> ttl_from_ms{};  // the Unix time from which its TTLs count. Absent in a repeat
  CANTLE_FIELDS(committed, failed, current, values, repeat, results, results_lost, next_piece, ttl_from_ms)
};

// invalid or too_large, naming the operation: the list breaks a limit or a rule above.
base::Status check_txn(const std::vector<TxnOp>& ops);
// The first operation with a key, or else the first one.
const TxnOp& txn_home(const std::vector<TxnOp>& ops);
// The routing key whose partition evaluates a valid operation.
std::string txn_routing_key(const Metadata& map, const TxnOp& op);

}  // namespace cantle::model
