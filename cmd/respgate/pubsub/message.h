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
  bool shard = false;  // from SPUBLISH

  friend bool operator==(const Message&, const Message&) = default;
};

// Which of the 256 message records carries a shard channel. All other channels share record 0, which orders them.
uint8_t message_slot(std::string_view channel);
// A record's value is the concatenation of one transaction's encoded messages.
std::string encode_message(const Message& message);
base::Result<std::vector<Message>> decode_messages(std::string_view record);

}  // namespace cantle::respgate
