// Reads one key of what a leader has committed, for transactions without writes.
#pragma once

#include <optional>
#include <string_view>

#include "cmd/partd/quorum/logic/quorum_judge.h"
#include "lib/common/model/messages/txn_get.h"

namespace cantle::proto::txn {

// Changes whenever the key does. `held` is its record, if it has one.
model::Version read_stamp(const quorum::Judge& judge, model::Epoch epoch, std::string_view key,
                          const std::optional<quorum::HeldValue>& held);

// For txn.get. It leaves to a coordinator the records that are damaged, have expired by `now`, or are hidden from a
// `guarded` request. The value is valid until the next call of the judge.
model::TxnGetRecord read_key(const quorum::Judge& judge, model::Epoch epoch, std::string_view key, base::WallMs now,
                             bool guarded);

}  // namespace cantle::proto::txn
