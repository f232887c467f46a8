// KeyComparer: compares the keys of an RDB file with those on a gateway, by digest and in batches.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/transfer/redis_client.h"

namespace cantle::respgate::transfer {

enum class Match : uint8_t { equal, absent, other_value, other_expiry, expired };

// A digest that can leave out the hash fields that have expired by the time of the comparison.
class ExpiringDigest {
 public:
  explicit ExpiringDigest(int64_t now_ms) : now_ms_(now_ms) {}

  void add(const rdb::Item& item);
  void forget_until(int64_t at_ms);
  bool empty() const { return by_second_.empty() && !has_lasting_; }
  bool operator==(const ExpiringDigest&) const = default;

 private:
  int64_t now_ms_;
  bool has_lasting_ = false;
  rdb::Digest lasting_;
  std::map<int64_t, rdb::Digest> by_second_;
};

class KeyComparer {
 public:
  using Done = std::function<void(const rdb::Record&, Match)>;
  // `clock` returns a time that the servers' clock has not passed.
  KeyComparer(
      RedisClient& gateway, Done done, std::function<int64_t()> clock = [] { return int64_t{0}; })
      : gateway_(gateway), done_(std::move(done)), clock_(std::move(clock)) {}

  base::Status compare(rdb::RecordReader& file);  // its current key
  base::Status flush();

 private:
  struct Expected {
    rdb::Record key;
    ExpiringDigest digest;
  };

  RedisClient& gateway_;
  Done done_;
  std::function<int64_t()> clock_;
  const int64_t started_ms_ = clock_();
  std::vector<Expected> batch_;
};

}  // namespace cantle::respgate::transfer
