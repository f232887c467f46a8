// What a read-then-write transaction carries from one request to the next when its client keeps no state: the stamp
// from its reads to its commit, and the retry token from a failed commit to the next reads.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "lib/client/txn/logic/contention.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::client {

// The check that a key is still in the state that a get returned. Unlike a stamp, a version survives a failover.
model::TxnOp check_of_read(const std::string& table, const std::string& key, const model::TxnValue& state);

struct ReadStamp {
  Contention contention{};
  std::vector<model::TxnOp> checks{};          // of a version or a server's stamp
  std::map<std::string, size_t> dimensions{};  // of every table in `checks`
};
std::string encode_read_stamp(const ReadStamp& stamp);
base::Result<ReadStamp> decode_read_stamp(std::string_view bytes);

std::string encode_retry_token(const Contention& contention);
base::Result<Contention> decode_retry_token(std::string_view bytes);  // empty: the first run

}  // namespace cantle::client
