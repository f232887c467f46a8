// Published messages, and the records that carry them between gateways. See lib/design/redis.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::respgate {

class Subscriptions;  // cmd/respgate/pubsub/subscriptions.h

struct Message {
  std::string channel{}, payload{};
  bool shard = false;     // from SPUBLISH
  bool in_parts = false;  // `payload` only names the records that hold it; see part_keys()

  friend bool operator==(const Message&, const Message&) = default;
};

// Which of the 256 message records carries a shard channel. All other channels share record 0, which orders them.
uint8_t message_slot(std::string_view channel);
// A record's value is the concatenation of one transaction's encoded messages.
std::string encode_message(const Message& message);
base::Result<std::vector<Message>> decode_messages(std::string_view record);

// A payload that does not fit in a message record is stored in parts, in the same transaction. They expire once every
// gateway has read them or has disconnected its subscribers.
constexpr uint64_t kMessagePartTtlMs = 300'000;
// The message that is published in place of `message`.
Message reference_to(const Message& message);
// The keys of the parts, in order. Each part but the last has model::kValueMax bytes.
std::vector<std::string> part_keys(const Message& reference);

}  // namespace cantle::respgate
