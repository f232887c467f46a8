// Duplicates: finds records whose key appeared earlier in the same input.
//
// It keeps an 88-bit hash and a line number for each distinct key, which takes at most 40 bytes per key.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::client {

class Duplicates {
 public:
  enum class Policy : uint8_t { fail, first, last };
  static constexpr uint64_t kKeysMax = 100'000'000;
  // `last` needs the keys only for count(), which is a lower bound above this number.
  static constexpr uint64_t kKeysCounted = 900'000;

  explicit Duplicates(Policy policy, uint64_t keys_max = kKeysMax) : policy_(policy), keys_max_(keys_max) {}

  // False if the record must be skipped. Errors name `key` without its point, if the table has `dimensions`.
  base::Result<bool> admit(std::string_view key, uint64_t line, size_t dimensions);
  Policy policy() const { return policy_; }
  uint64_t count() const { return count_; }  // may be called from any thread

 private:
  struct Seen {
    uint64_t hash;
    uint64_t more_hash : 24;
    uint64_t line : 40;
    bool operator==(const Seen& other) const { return hash == other.hash && more_hash == other.more_hash; }
  };
  struct HashOfSeen {
    size_t operator()(const Seen& seen) const { return seen.hash; }
  };
  using Set = absl::flat_hash_set<Seen, HashOfSeen>;
  Set& set_of(const Seen& seen) { return seen_[seen.more_hash & 0xff]; }

  const Policy policy_;
  const uint64_t keys_max_;
  std::array<Set, 256> seen_;  // a single set would need its old and its new table at once when it grows
  // Keys that ascend, as in a dump, cannot repeat. They enter the sets, which is slow, only if the order ends.
  std::deque<Seen> ascending_;
  std::string greatest_;
  uint64_t keys_ = 0;
  std::atomic<uint64_t> count_ = 0;
};

}  // namespace cantle::client
