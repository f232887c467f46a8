// Decides whether a transaction is equivalent to a batch, which costs the leader less.
#pragma once

#include <optional>
#include <span>

#include "lib/common/model/messages/txn_messages.h"

namespace cantle::client {

struct TxnBatch {
  std::optional<uint64_t> ttl_ms{};  // of the request; absent: the table's default
  // For an operation that does not take that TTL.
  std::optional<uint64_t> expires_ms(const model::TxnOp& op) const;
};

// Set if the valid operations are puts and deletes of different keys in `partition`, and need at most one TTL.
std::optional<TxnBatch> as_batch(std::span<const model::TxnOp> ops, const model::Metadata& map,
                                 const model::Partition& partition);

}  // namespace cantle::client
