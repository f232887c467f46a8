// Feeds: the newest blocks of each watched partition, in memory, and the requests that wait for the next one.
//
// Waiters are indexed by prefix, so a record costs one lookup per distinct prefix length however many are waiting.
//
// Invariants
//   * A feed has every block in (after, end] of its log.
//   * No record up to Feed::last_record matches a waiter that was registered before that record arrived.
//   * All feeds together cache at most kBytesMax.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::partd::watch {

// The part of a routing key that a prefix is matched against starts here.
size_t name_offset(const model::Metadata& map);

struct Feed {
  model::TableUuid table;
  model::Interval keys;
  size_t name_offset = 0;
  base::Instant used{};

  model::Lsn after, end;
  model::LogPoint last_record;
  std::deque<model::Block> blocks;
  // By prefix length, then by prefix.
  std::map<size_t, std::map<std::string, std::set<uint64_t>, std::less<>>> waiters;
  model::Lsn checked_end{};
  base::Instant changed{};  // when check() last found a new end

  void add_waiter(const std::string& prefix, uint64_t waiter) { waiters[prefix.size()][prefix].insert(waiter); }
  void remove_waiter(const std::string& prefix, uint64_t waiter);
  std::vector<uint64_t> waiters_for(std::string_view routing_key) const;
};

class Feeds {
 public:
  static constexpr size_t kBytesMax = size_t{8} << 20;
  static constexpr base::Duration kLinger = std::chrono::seconds(10);  // after the last use of a feed

  // `wake` must remove the waiter from all feeds.
  explicit Feeds(std::function<void(uint64_t waiter)> wake) : wake_(std::move(wake)) {}

  // Starts caching a log that ends at `end`, or continues to. A feed with waiters stays valid.
  Feed& open(const model::Metadata& map, const model::PartitionId& partition, const model::Interval& keys,
             model::Lsn end, base::Instant now);
  Feed* find(const model::PartitionId& partition);
  void publish(const model::BlockHeader& header, std::string_view payload);
  // Closes unused feeds, empties those without recent writes, and wakes the waiters of those that `current` rejects.
  void check(base::Instant now, const std::function<bool(const model::PartitionId&, const Feed&)>& current);
  size_t bytes() const { return bytes_; }
  void limit_bytes(size_t bytes) { bytes_max_ = std::min(bytes_max_, bytes); }

 private:
  void restart(Feed& feed, model::Lsn end);
  void wake_all(Feed& feed);
  void wake_matching(Feed& feed, std::string_view payload);
  void evict(Feed& feed, size_t blocks);

  std::function<void(uint64_t)> wake_;
  std::map<model::PartitionId, Feed> feeds_;
  size_t bytes_ = 0, bytes_max_ = kBytesMax;
};

}  // namespace cantle::partd::watch
