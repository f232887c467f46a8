#include "lib/client/transport/logic/key_order.h"

namespace cantle::client {

std::optional<Channel> KeyOrder::begin(std::span<const uint64_t> keys, Channel preferred) {
  std::optional<Channel> required;
  for (const auto key : keys) {
    const auto use = in_flight_.find(key);
    if (use == in_flight_.end()) continue;
    if (required && required != use->second.channel) return std::nullopt;
    required = use->second.channel;
  }
  const auto channel = required.value_or(preferred);
  for (const auto key : keys) {
    auto& use = in_flight_[key];
    use.channel = channel;
    use.requests++;
  }
  return channel;
}

void KeyOrder::end(std::span<const uint64_t> keys) {
  for (const auto key : keys)
    if (const auto use = in_flight_.find(key); use != in_flight_.end() && --use->second.requests == 0)
      in_flight_.erase(use);
}

}  // namespace cantle::client
