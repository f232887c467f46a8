// DirectRead: the state machine of a read-only transaction that asks the leaders of its keys itself.
//
// It validates as a coordinator does. One round is enough if one message had all keys, or if no key has changed since
// positions that were seen before the read began. Otherwise a second round reads the stamps again: if they are equal,
// all values were current between the two rounds.
//
// Invariants
//   * It ends with a reply only if all checks hold. Failed checks, conflicts and errors are left to a coordinator.
//   * It returns no record that has expired by the time of a server that reported an absent key. That key may have had
//     the same expiry time, so a coordinator must make the record expire too.
//   * It has changed nothing, so it can be given up at any time.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "lib/common/model/messages/txn_get.h"

namespace cantle::client {

// True for valid gets without stamps and checks of the kind `check`, if they are in one table and fit in one txn.get.
bool can_read_directly(std::span<const model::TxnOp> ops);

class DirectRead {
 public:
  enum class Next : uint8_t { wait, read_again, reply, coordinate };

  // `ops` must outlive it. `partial`: see model::TxnRequest.
  DirectRead(std::span<const model::TxnOp> ops, bool partial);

  void begin_round(size_t messages) { awaited_ = messages_ = messages; }
  std::optional<uint32_t> head(size_t op) const;  // to ask for in this round
  // `seen` is the partition's position from before the round began, and `position` the one in the reply.
  // `expired_by` is from the reply too.
  void add(size_t op, const model::TxnGetRecord& record, const model::TxnPosition& seen,
           const model::TxnPosition& position, base::WallMs expired_by);
  // After all records of a message.
  Next message_ended();
  model::TxnReply take_reply();

 private:
  void keep(size_t op, const model::TxnGetRecord& record);
  void changed(size_t op);

  std::span<const model::TxnOp> ops_;
  std::vector<model::TxnValue> values_;  // by operation; until the reply, an absent key has its stamp as its version
  size_t awaited_ = 0, messages_ = 0, bytes_ = 0;
  base::WallMs expired_by_ = 0, first_expiry_ = UINT64_MAX;  // of the absent keys, and of the records
  const bool partial_;
  bool second_round_ = false, unchanged_ = true, failed_ = false;
};

}  // namespace cantle::client
