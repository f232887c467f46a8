// How many partitions a table should have in a cluster of a given size.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>

#include "lib/common/model/map/operation.h"
#include "lib/control/route/topology.h"

namespace cantle::route {

constexpr uint64_t kBucketsPerServerAdvised = 4;
constexpr uint64_t kFullReplicasPerServer =
    16;  // of one table; partitions vary from half of the split size to all of it

// Servers that are down count, so that a restart changes nothing.
inline uint64_t count_members(std::span<const Server> servers) {
  return std::count_if(servers.begin(), servers.end(), [](const Server& s) { return s.member(); });
}

// The smallest power of two that gives each server `per_server` buckets, within the limit for a table.
inline uint64_t buckets_for(uint64_t servers, uint64_t per_server) {
  return std::bit_ceil(std::min<uint64_t>(servers * per_server, model::kPartitionsAtCreation));
}

// The split size for a table of `table_bytes`, counting one replica. It is never below `least`.
inline uint64_t split_size(uint64_t table_bytes, uint64_t replicas, uint64_t servers, uint64_t least, uint64_t most) {
  const uint64_t per_server = table_bytes * replicas / std::max(servers, replicas);
  return std::max(least, std::min(per_server / kFullReplicasPerServer, most));
}

}  // namespace cantle::route
