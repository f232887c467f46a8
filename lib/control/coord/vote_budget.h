// VoteBudget: bounds the ephemeral votes of one session.
//
// ZooKeeper ends a session with one transaction that lists all its ephemeral paths. If that exceeds jute.maxbuffer
// (1 MiB), the servers can neither replicate it nor read it back from their logs (ZOOKEEPER-4306).
//
// Elections that cannot finish would hold the budget forever, so old votes can be evicted. An election casts its vote
// again when it finds it missing.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "lib/common/base/time.h"

namespace cantle::coord {

class VoteBudget {
 public:
  static constexpr size_t kBytesMax = size_t{768} << 10;
  static constexpr base::Duration kKeptAtLeast = std::chrono::seconds(5);  // and at most twice as long, when full

  bool fits(const std::string& path, size_t bytes) const;
  // Counts a vote from before it is sent until its removal is confirmed.
  void add(const std::string& path, size_t bytes, base::Instant now);
  void remove(const std::string& path);
  // A vote that is old enough to be removed. It is offered again later unless remove() follows.
  std::optional<std::string> evict(base::Instant now);

 private:
  struct Entry {
    size_t bytes;
    base::Instant kept_until;
  };
  std::map<std::string, Entry> votes_;
  std::set<std::pair<base::Instant, std::string>> by_age_;
  size_t bytes_ = 0;
};

}  // namespace cantle::coord
