// push.reads: several push.read requests for one server in one message.
//
// The receiver answers only what it can answer at once. The sender repeats every other key as a push.read, which may
// wait for a map or a repair and which reports the error. One slow key therefore never delays the others.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/messages/messages.h"

namespace cantle::model {

constexpr size_t kReadBatchKeysMax = 256;
constexpr size_t kReadBatchBytes = size_t{1} << 20;  // of values in a reply; the last one may exceed it

struct PushReadGroup {
  static constexpr size_t kListMax = kReadBatchKeysMax;
  Envelope envelope;
  std::vector<std::string> keys;
  CANTLE_FIELDS(envelope, keys)
};
struct PushReadBatch {
  std::vector<PushReadGroup> groups;
  CANTLE_FIELDS(groups)
};
struct PushReadBatchReply {
  std::vector<std::optional<PushReadReply>> results;  // one for each key, in order; nil: use push.read
  CANTLE_FIELDS(results)
};

}  // namespace cantle::model
