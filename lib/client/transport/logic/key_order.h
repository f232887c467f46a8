// KeyOrder: assigns requests to a server's two connections so that none overtakes another for the same key. Pure.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <optional>
#include <span>

namespace cantle::client {

enum class Channel : uint8_t { small, bulk, watch };  // requests with keys use only the first two
using KeyHashes = absl::InlinedVector<uint64_t, 1>;

class KeyOrder {
 public:
  // `keys` are hashes. Nothing if they are in flight on both channels: the request must wait for an end().
  std::optional<Channel> begin(std::span<const uint64_t> keys, Channel preferred);
  void end(std::span<const uint64_t> keys);
  bool in_flight(uint64_t key) const { return in_flight_.contains(key); }

 private:
  struct Use {
    Channel channel = Channel::small;
    uint32_t requests = 0;
  };
  absl::flat_hash_map<uint64_t, Use> in_flight_;
};

}  // namespace cantle::client
