// Connects to a gateway, and reads its values and function libraries.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/rdb/item.h"
#include "cmd/respgate/transfer/redis_client.h"
#include "cmd/respgate/transfer/transfer.h"

namespace cantle::respgate::transfer {

constexpr size_t kBatchKeys = 256;

base::Result<std::unique_ptr<RedisClient>> connect_gateway(const daemon::GlobalFlags& global, const Flags& flags);
base::Result<std::vector<std::string>> read_libraries(RedisClient& gateway);  // the code of each
// Makes SCAN and read_values() show the current instant from now on. The connection then takes no other commands.
base::Status take_snapshot(RedisClient& gateway);
std::unexpected<base::Error> unexpected_reply(const RedisClient& gateway, const std::string& command);

struct ValueReceiver {
  std::function<void()> begin{};  // called again if the value changed while it was read
  rdb::ItemSink add{};
  // `expiry_ms` is 0 for no expiry, and nothing for an absent key.
  std::function<base::Status(size_t index, std::optional<int64_t> expiry_ms)> end{};
  // Called instead of `end` for a damaged key. Without it, such a key is an error.
  std::function<void(size_t index)> damaged{};
};
// Reads one consistent state of each key, in order.
base::Status read_values(RedisClient& gateway, std::span<const std::string> keys, const ValueReceiver& receiver);

}  // namespace cantle::respgate::transfer
