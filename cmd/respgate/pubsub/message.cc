#include "cmd/respgate/pubsub/message.h"

#include "lib/common/base/bytes.h"
#include "lib/common/model/record.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {
constexpr size_t kMessageHeaderBytes = 9;  // the kind and two lengths
// The letter of a message, at index shard + 2 * in_parts.
constexpr std::string_view kMessageKinds = "psPS";
}  // namespace

uint8_t message_slot(std::string_view channel) { return static_cast<uint8_t>(base::crc32c(channel)); }

std::string encode_message(const Message& message) {
  std::string out(1, kMessageKinds[(message.shard ? 1 : 0) + (message.in_parts ? 2 : 0)]);
  base::put_u32_be(out, static_cast<uint32_t>(message.channel.size()));
  base::put_u32_be(out, static_cast<uint32_t>(message.payload.size()));
  out.append(message.channel).append(message.payload);
  return out;
}

base::Result<std::vector<Message>> decode_messages(std::string_view record) {
  std::vector<Message> messages;
  while (!record.empty()) {
    const size_t kind = kMessageKinds.find(record[0]);
    if (record.size() < kMessageHeaderBytes || kind == std::string_view::npos)
      return base::fail(base::Code::malformed, "a published message has a damaged header");
    const uint64_t channel = base::get_u32_be(&record[1]), payload = base::get_u32_be(&record[5]);
    record.remove_prefix(kMessageHeaderBytes);
    if (channel + payload > record.size()) return base::fail(base::Code::malformed, "a published message is truncated");
    messages.push_back({std::string(record.substr(0, channel)), std::string(record.substr(channel, payload)),
                        kind % 2 == 1, kind >= 2});
    record.remove_prefix(channel + payload);
  }
  return messages;
}

// The number of parts and a digest. Equal payloads share their parts, so a script that runs again writes the same keys.
Message reference_to(const Message& message) {
  const auto parts = (message.payload.size() + model::kValueMax - 1) / model::kValueMax;
  const auto digest = base::sha256(message.payload);
  return {message.channel, std::string(1, static_cast<char>(parts)).append(digest.begin(), digest.end()), message.shard,
          true};
}

std::vector<std::string> part_keys(const Message& reference) {
  std::vector<std::string> keys(reference.payload.empty() ? 0 : static_cast<uint8_t>(reference.payload.front()));
  for (size_t i = 0; i < keys.size(); i++) keys[i] = message_part_prefix() + reference.payload + static_cast<char>(i);
  return keys;
}

}  // namespace cantle::respgate
