#include "cmd/respgate/pubsub/message.h"

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {
constexpr size_t kMessageHeaderBytes = 9;  // the kind and two lengths
}

uint8_t message_slot(std::string_view channel) { return static_cast<uint8_t>(base::crc32c(channel)); }

std::string encode_message(const Message& message) {
  std::string out(1, message.shard ? 's' : 'p');
  base::put_u32_be(out, static_cast<uint32_t>(message.channel.size()));
  base::put_u32_be(out, static_cast<uint32_t>(message.payload.size()));
  out.append(message.channel).append(message.payload);
  return out;
}

base::Result<std::vector<Message>> decode_messages(std::string_view record) {
  std::vector<Message> messages;
  while (!record.empty()) {
    const bool shard = record[0] == 's';
    if (record.size() < kMessageHeaderBytes || (!shard && record[0] != 'p'))
      return base::fail(base::Code::malformed, "a published message has a damaged header");
    const uint64_t channel = base::get_u32_be(&record[1]), payload = base::get_u32_be(&record[5]);
    record.remove_prefix(kMessageHeaderBytes);
    if (channel + payload > record.size()) return base::fail(base::Code::malformed, "a published message is truncated");
    messages.push_back({std::string(record.substr(0, channel)), std::string(record.substr(channel, payload)), shard});
    record.remove_prefix(channel + payload);
  }
  return messages;
}

}  // namespace cantle::respgate
