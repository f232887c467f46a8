// Duplicates: counts input records whose key appeared earlier in the same input.
//
// Only hashes of the first kKeysTracked distinct keys are kept, so memory is constant. For larger inputs the count is
// a lower bound.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <string>

#include "cmd/partc/formats/format.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/space/point.h"

namespace cantle::partc {

class Duplicates {
 public:
  explicit Duplicates(size_t dimensions = 0) : dimensions_(dimensions) {}

  void add(const client::Entry& entry) {
    const uint64_t hash = base::hash128(entry.key).low;
    const bool repeated = full() ? seen_.contains(hash) : !seen_.insert(hash).second;
    if (repeated && ++count_ == 1)
      first_ = "line " + std::to_string(entry.line) + ", key " +
               base::excerpt(model::split_point_key(dimensions_, entry.key).name);
  }
  uint64_t count() const { return count_; }
  std::string warning() const {
    return (full() ? "at least " : "") + std::to_string(count_) + (count_ == 1 ? " record" : " records") +
           " replaced an earlier record with the same key (first: " + first_ + ")";
  }

 private:
  static constexpr size_t kKeysTracked = 900'000;  // the set stays at 2^20 slots, 9 MiB
  bool full() const { return seen_.size() == kKeysTracked; }

  size_t dimensions_;
  absl::flat_hash_set<uint64_t> seen_;
  uint64_t count_ = 0;
  std::string first_;
};

}  // namespace cantle::partc
