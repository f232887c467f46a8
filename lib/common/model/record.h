// Record: one change of one key as it stands in a block's payload, and the limits on it.
//
// In a payload it is the MessagePack array [op, routing key, value, version, client, series, flags], followed by
// expires_ms if that is set. lib/wire/block.h has the codec; see also lib/model/series.h and lib/model/expiry.h.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/model/version.h"

namespace cantle::model {

constexpr size_t kKeyMax = 480;                 // bytes; LMDB's 511 less the extent prefix
constexpr size_t kRoutingKeyMax = kKeyMax + 4;  // with the prefix that a hash table adds (key_mapping.h)
constexpr size_t kValueMax = size_t{1} << 20;   // bytes
constexpr size_t kBlockMax = size_t{4} << 20;   // bytes of payload in one block
constexpr size_t kBatchRecordsMax = 10000;      // records in one batch request

// none: it changes nothing; all it says is what was answered to whom (lib/model/series.h). In quorum tables.
// The others are internal to quorum tables and leave the key's record unchanged: txn_put and txn_del set and remove a
// transaction's lock or decision (txn_state.h).
enum class Op : uint8_t { put = 1, del = 2, none = 3, txn_put = 4, txn_del = 5, fence = 6 };
constexpr bool changes_record(Op op) { return op == Op::put || op == Op::del; }

struct Record {
  Op op = Op::put;
  std::string key;    // routing key: 1 to kRoutingKeyMax bytes
  std::string value;  // at most kValueMax; empty for del
  Version version;
  uint64_t client = 0, series = 0;  // 0: none; push tables keep none
  uint8_t flags = 0;
  base::WallMs expires_ms = 0;  // 0: never. On a delete: it removed a record that expired at this time

  friend bool operator==(const Record&, const Record&) = default;
};

// The same without owning: views into a payload.
struct RecordView {
  Op op = Op::put;
  std::string_view key, value;
  Version version;
  uint64_t client = 0, series = 0;
  uint8_t flags = 0;
  base::WallMs expires_ms = 0;
};

}  // namespace cantle::model
