// SweepList: the ranges of key hashes in which this gateway's commands may have left unreachable pages.
//
// It is only a hint. What it misses, for example after a restart, is found by the search of the whole table.
// Over its limit, it lists the whole table instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "lib/common/base/time.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/buckets.h"
#include "lib/redis/page.h"

namespace cantle::respgate {

struct Garbage {
  model::HashRange range{};  // by default, the whole table
  TreeId expiring = 0;       // if set, the garbage appears when this tree's head expires
  uint64_t ttl_ms = 0;
};

// Where the records of a tree are. In a table without slots, a renamed key can also have pages elsewhere.
Garbage garbage_of(const model::KeyMapping& mapping, TreeId tree, uint64_t ttl_ms = 0);
// Where the trees that were created under this stored key are.
Garbage garbage_near(const model::KeyMapping& mapping, std::string_view key);

// Disjoint ranges: the end of each by its beginning.
class HashRanges {
 public:
  void add(model::HashRange range);
  // The part of the table that a search is due to read between two times, if it reads all of it once per `period`.
  // It depends only on the clock, so gateways can take turns and restart without storing a position.
  void add_search(base::WallMs from, base::WallMs until, base::Duration period);
  void erase_below(uint64_t hash);
  bool contains(uint64_t hash) const;
  bool empty() const { return ends_.empty(); }
  const std::map<uint64_t, uint64_t>& all() const { return ends_; }

 private:
  std::map<uint64_t, uint64_t> ends_;
};

class SweepList {
 public:
  explicit SweepList(size_t limit = 100'000) : limit_(limit) {}

  void add(const Garbage& garbage, base::Instant now);
  HashRanges take(base::Instant now);  // removes and returns what is due

 private:
  struct Expiring {
    model::HashRange range;
    base::Instant at;
  };

  size_t limit_;  // of each container
  HashRanges due_;
  std::map<TreeId, Expiring> expiring_;
};

}  // namespace cantle::respgate
