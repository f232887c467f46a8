// Requests between the coordinator of a transaction and its participants, and zkctl's txn.drain. See
// design/interface.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/model/read_stamp.h"
#include "lib/common/model/txn_state.h"

namespace cantle::model {

// The state of a partition in which a read was evaluated.
struct TxnPosition {
  PartitionId partition{};
  Epoch epoch{};
  Lsn lsn{};
  uint64_t expires_ms = 0;  // when the first of the records read expires; 0: never
  CANTLE_FIELDS(partition, epoch, lsn, expires_ms)
};

// The fields of a TxnPartRequest that differ between the partitions of a batch.
struct TxnPart {
  static constexpr size_t kListMax = 1024;
  static constexpr bool kOmitDefaults = true;
  std::vector<TxnOp> ops{};
  std::vector<TxnKey> locks{};
  std::optional<TxnPosition> since{};
  CANTLE_FIELDS(ops, locks, since)
};

// Addresses the leader of one partition, which must hold all the keys.
struct TxnPartRequest {
  static constexpr bool kOmitDefaults = true;
  std::string table{};
  TableUuid table_uuid{};
  TxnSeq txnseq{};
  bool hop = true;
  uint32_t deadline_ms = 0;
  AttemptId attempt{};
  // txn.prepare and txn.read
  std::vector<TxnOp> ops{};  // with routing keys, and with expiry times instead of TTLs
  uint64_t started_ms = 0;
  bool holds_locks = false;  // elsewhere, so it must not wait for an older transaction
  bool stamps_only = false;  // txn.read: return no values
  // txn.prepare and txn.status
  TxnKey home{};
  // txn.resolve and txn.status
  std::vector<TxnKey> locks{};
  bool commit = false;                       // txn.resolve: apply the writes
  std::optional<Reservation> reservation{};  // txn.prepare and txn.read; its start time is `started_ms` above
  std::optional<bool> release{};             // txn.read: only end the reservation
  std::optional<uint64_t> read_bytes{};      // of the values that other partitions have returned
  bool partial = false;                      // txn.read: skip the keys that have a write lock
  std::optional<TxnPosition> since{};        // txn.read: only report whether the partition is still in this state
  // cmd/partd/txn/logic/evaluate.h explains queueing.
  bool queues = false;                          // txn.prepare: also wait for older transactions
  bool yield = false;                           // txn.status and txn.read: only make the attempt stop queueing
  std::optional<std::vector<TxnPart>> parts{};  // makes this a batch, which is answered with a TxnBatchReply
  bool large = false;                           // txn.prepare: return the locks as a span
  bool renew = false;       // txn.read: extend the reservation; with `release`, instead of ending it
  bool guarded = false;     // txn.prepare and txn.read: refuse to read encoded Redis values
  uint64_t expired_by = 0;  // txn.read: the records that expire by this time have expired, whatever the clock says
  CANTLE_FIELDS(table, table_uuid, txnseq, hop, deadline_ms, attempt, ops, started_ms, holds_locks, stamps_only, home,
                locks, commit, reservation, release, read_bytes, partial, since, queues, yield, parts, large, renew,
                guarded, expired_by)
};

// Locates an operation whose key is already a routing key.
inline std::string_view routed_key(const TxnOp& op) {
  return is_range_check(op) && op.stamp ? stamp_begin(*op.stamp) : std::string_view(op.key);
}

struct TxnPartReply {
  TxnReply result{};                        // `failed` indexes the request's `ops`
  std::vector<TxnKey> locks{};              // txn.prepare: those taken. txn.status: those that the decision lists
  std::vector<Version> stamps{};            // txn.read: one for each operation; it changes whenever the key does
  bool pending = false;                     // txn.status: ask again later. txn.read: a write is in progress
  std::optional<TxnPosition> position{};    // txn.read, unless a record has expired; with `since`, if nothing changed
  std::optional<uint64_t> expired_by{};     // the server's expiry time after it has read the keys
  std::optional<uint64_t> checked_until{};  // when the first of the records that the checks found expires
  CANTLE_FIELDS(result, locks, stamps, pending, position, expired_by, checked_until)
};

// With neither field, the part has taken no lock and must be sent again by itself.
struct TxnPartOutcome {
  static constexpr size_t kListMax = TxnPart::kListMax;
  std::optional<TxnPartReply> reply{};  // its locks do not name the table
  std::optional<std::string> error{};   // encoded as in a response frame
  CANTLE_FIELDS(reply, error)
};
struct TxnBatchReply {
  std::vector<TxnPartOutcome> parts{};
  CANTLE_FIELDS(parts)
};

inline base::Error txn_reply_too_large() {
  return {base::Code::too_large,
          "the values exceed " + std::to_string(kTxnReadBytesMax) + " bytes; read fewer keys in one transaction"};
}
// `op` is the index of a get.
inline base::Error txn_reply_too_large(size_t op) {
  auto error = txn_reply_too_large();
  error.detail = std::to_string(op);
  return error;
}

// For kTxnDrainTime, a server adds no lock or decision to the table, so that the table can be dropped.
constexpr base::Duration kTxnDrainTime = std::chrono::seconds(15);
struct TxnDrainRequest {
  std::string table{};
  CANTLE_FIELDS(table)
};
// A lock that the drop would discard: it is in the table, or its home partition is.
struct TxnAtRisk {
  AttemptId attempt{};
  TxnKey lock{};
  bool committed = false;  // false: this server does not know the outcome
  CANTLE_FIELDS(attempt, lock, committed)
};
constexpr size_t kTxnAtRiskMax = 500;
struct TxnDrainReply {
  uint64_t unfinished = 0;         // committed locks and decisions
  std::vector<PartitionId> led{};  // the server has their lease, and no uncommitted locks or decisions
  std::vector<TxnAtRisk> at_risk{};
  uint64_t unlisted = 0;  // beyond kTxnAtRiskMax
  CANTLE_FIELDS(unfinished, led, at_risk, unlisted)
};

}  // namespace cantle::model
