// txn.get: reads many keys of one quorum table at their leader, at one instant. See design/interface.md.
//
// The server never waits for a lock, a leader or a map. It leaves such keys unanswered, and the client then sends
// `txn`, which may wait and which reports the error. One read therefore never delays the others in its message. The
// strings are views into the encoded message.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "lib/common/model/messages/txn_peer_messages.h"

namespace cantle::model {

// In `batch`, 1: it stands for a transaction. It is not paced as a bulk load, and gets CONFLICT instead of waiting for
// a lock or a reservation, because only a coordinator can keep a write of several keys from starving.
constexpr const char* kTxnBatchField = "transaction";

constexpr size_t kTxnGetKeysMax = 1024;
constexpr size_t kTxnGetBytesMax = kValueMax;  // of the values in a reply

struct TxnGetRequest {
  static constexpr bool kOmitDefaults = true;
  std::string_view table{};
  std::optional<TableUuid> table_uuid{};
  TxnSeq txnseq{};
  uint32_t deadline_ms = 0;
  std::vector<std::string_view> keys{};
  std::vector<std::optional<uint32_t>> heads{};  // empty, or a TxnOp::head for each key
  CANTLE_FIELDS(table, table_uuid, txnseq, deadline_ms, keys, heads)
};

// Encoded as an array (lib/common/wire/txn_get.h).
struct TxnGetRecord {
  static constexpr size_t kListMax = kTxnGetKeysMax;
  enum class State : uint8_t { unanswered, locked, absent, found };
  State state = State::unanswered;
  Version stamp{};  // changes whenever the key does; the version of a record that was found
  std::string_view value{};
  uint64_t expires_ms = 0;  // 0: never
  uint64_t length = 0;      // of the whole value
};

struct TxnGetLeader {
  PartitionId partition{};
  ServerId server{};
  CANTLE_FIELDS(partition, server)
};

// Partitions are listed in the order of their first keys.
struct TxnGetReply {
  std::vector<TxnGetRecord> records{};   // one for each key
  std::vector<TxnPosition> positions{};  // of the partitions that the server has read
  std::vector<TxnGetLeader> leaders{};   // of those in which it follows another server
  TxnSeq txnseq{};                       // of the server's map
  std::optional<uint64_t> expired_by{};  // an absent key may have had a record that expired by this time
  CANTLE_FIELDS(records, positions, leaders, txnseq, expired_by)
};

}  // namespace cantle::model
