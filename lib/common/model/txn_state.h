// The replicated state of transactions: locks at the participants, and decisions at the home partition.
//
// An entry is set by a record with Op::txn_put and removed by one with Op::txn_del. The record's key is the locked key,
// or the home key of a decision, so entries follow their keys through splits and merges. See cantle-journal(5).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/record.h"

namespace cantle::model {

// A lock holds a whole value, and a decision lists all locks.
constexpr size_t kTxnEntryMax = kBlockMax;
constexpr size_t value_max(Op op) { return op == Op::txn_put ? kTxnEntryMax : kValueMax; }

struct TxnKey {
  static constexpr bool kOmitDefaults = true;
  std::string table{};
  TableUuid table_uuid{};
  std::string key{};  // a routing key
  Version version{};  // of the lock on it, if that is meant
  // If set, this is a span: it stands for an attempt's locks on the keys in [key, end), up to `version`. Only a
  // repeated prepare takes later ones. Large transactions use only spans, and others none.
  std::string end{};
  CANTLE_FIELDS(table, table_uuid, key, version, end)
  friend bool operator==(const TxnKey&, const TxnKey&) = default;
};
inline bool is_span(const TxnKey& lock) { return !lock.end.empty(); }
bool span_covers(const TxnKey& span, std::string_view key, const Version& version);

enum class TxnEntryKind : uint8_t { shared_lock = 1, write_lock = 2, decision = 3 };

struct TxnEntry {
  TxnEntryKind kind = TxnEntryKind::shared_lock;
  AttemptId attempt{};
  Version version{};  // of the record that set it
  // Locks. In a conflict, the transaction that started later gives way.
  base::WallMs started_ms = 0;
  TxnKey home{};
  // Write locks: the write to apply on commit.
  Op op = Op::none;
  std::string value{};
  base::WallMs expires_ms = 0;
  // Decisions: the locks to resolve.
  std::vector<TxnKey> locks{};
  bool large = false;  // a lock of a large transaction
  friend bool operator==(const TxnEntry&, const TxnEntry&) = default;
};

constexpr bool is_txn_record(Op op) { return op == Op::txn_put || op == Op::txn_del; }
Record txn_put_record(std::string_view key, const TxnEntry& entry);
Record txn_del_record(std::string_view key, TxnEntryKind kind, const AttemptId& attempt);
// From a txn_del record, only `kind` and `attempt`. malformed: the value is no entry.
base::Result<TxnEntry> decode_txn_entry(const RecordView& record);
// Fails if decode_txn_entry() would, but allocates nothing.
base::Status check_txn_entry(const RecordView& record);

struct TxnEntryId {
  TxnEntryKind kind = TxnEntryKind::shared_lock;
  AttemptId attempt{};
};
TxnEntryId txn_entry_id(const RecordView& record);  // of a valid record

}  // namespace cantle::model
