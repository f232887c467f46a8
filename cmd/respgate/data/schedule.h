// Schedule: one shard of the list of hashes with field TTLs, ordered by the time at which to look at each again.
//
// An entry counts only while its hash has the same ticket. Deleting or replacing a hash therefore needs no change here.
// A shard without entries still exists.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cmd/respgate/data/collection.h"

namespace cantle::respgate {

class Schedule : public Collection {
 public:
  struct Visit {
    int64_t at_ms = 0;  // Unix time
    uint64_t ticket = 0;
    int64_t wait_ms = 0;  // the longest time for which it could be scheduled
    std::string key{};    // as stored
  };

  Schedule() : Collection(1) {}

  uint64_t size() const { return trees_[0].size(); }
  int64_t first_ms() const;  // 0 if it is empty
  void add(const Visit& visit);
  void erase(const Visit& visit);
  std::vector<Visit> take_due(int64_t now_ms, uint64_t limit);
  // Up to `limit` entries that follow the time and ticket of `last`, which need not exist.
  std::vector<Visit> list_after(const Visit& last, uint64_t limit) const;

  std::string save_head(const PageTarget& target);  // serves value.h

 private:
  Visit decode(std::string_view key, std::string_view value) const;
};

}  // namespace cantle::respgate
