// GroupQueue: decides which jobs share a transaction, and when it starts.
//
// Invariants
//   * A job is never divided, and starts at once if no group is running.
//   * A job waits for others to join it only while several groups are running, and for at most kGroupWaitMax.
//   * Running groups have no key in common, unless a job has waited kKeyWaitMax for its keys. Such jobs share a group
//     only with each other.
//   * Every job has a key on the servers that coordinate its group. If those fail, the outcome is unknown and the jobs
//     cannot run again, which must not affect a job that did not need them.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "lib/common/base/time.h"

namespace cantle::respgate {

constexpr size_t kGroupOpsMax = 1000, kGroupBytesMax = size_t{256} << 10;  // unless it is a single job
constexpr base::Duration kGroupWaitMax = std::chrono::milliseconds(10);
constexpr base::Duration kKeyWaitMax = std::chrono::milliseconds(100);

class GroupQueue {
 public:
  struct Job {
    uint64_t id = 0;
    size_t ops = 0, bytes = 0;
    bool may_wait = true;                  // for others to join it
    std::vector<uint64_t> keys{};          // hashes of the keys that it locks
    std::vector<uint64_t> replica_sets{};  // the servers of each of those keys, hashed
  };
  struct Group {
    uint64_t id = 0;
    std::vector<uint64_t> jobs{};  // the first key of the first job selects the coordinator
  };

  void add(Job job, base::Instant now) { waiting_.push_back({std::move(job), now}); }
  std::vector<Group> take(base::Instant now);  // the groups to start
  void finished(uint64_t group);
  // When to call take() again if nothing else happens.
  std::optional<base::Instant> next_deadline(base::Instant now) const;
  bool idle() const { return waiting_.empty() && running_.empty(); }

 private:
  struct Waiting {
    Job job;
    base::Instant arrived;
    uint64_t checked_at = 0;  // the value of changes_ for which `overlaps` holds
    bool overlaps = false, gathered = false, started = false;
  };
  struct Running {
    base::Instant started;
    uint64_t home = 0;  // a replica set
    std::vector<uint64_t> keys{};
  };

  bool overlaps(Waiting& entry) const;
  bool is_ready(Waiting& entry, base::Instant now) const;
  bool should_wait(const Waiting& entry, base::Instant now) const;
  bool gather(size_t first, base::Instant now, std::vector<Waiting*>& members);
  Group start(const std::vector<Waiting*>& members, base::Instant now);

  std::vector<Waiting> waiting_;  // in order of arrival
  std::map<uint64_t, Running> running_;
  absl::flat_hash_map<uint64_t, uint32_t> key_uses_;  // by running groups
  uint64_t changes_ = 0;                              // of running_
};

}  // namespace cantle::respgate
