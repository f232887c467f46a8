// KeyComparer: compares the keys of an RDB file with those on a gateway, by digest and in batches.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/transfer/redis_client.h"

namespace cantle::respgate::transfer {

enum class Match : uint8_t { equal, absent, other_value, other_expiry };

class KeyComparer {
 public:
  using Done = std::function<void(const rdb::Record&, Match)>;
  KeyComparer(RedisClient& gateway, Done done) : gateway_(gateway), done_(std::move(done)) {}

  base::Status compare(rdb::RecordReader& file);  // its current key
  base::Status flush();

 private:
  struct Expected {
    rdb::Record key{};
    rdb::Digest digest{};
  };

  RedisClient& gateway_;
  Done done_;
  std::vector<Expected> batch_;
};

}  // namespace cantle::respgate::transfer
