// Reservations: the keys and ranges that read-then-write transactions have read on this server's partitions, and that
// younger requests may not write or reserve. See lib/design/transactions.md.
//
// They exist only in memory. Losing one costs its transaction a retry, because its checks provide the safety.
// A request waits only for older reservations, so they cannot deadlock.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/quorum/logic/key_range.h"
#include "cmd/partd/quorum/logic/quorum_judge.h"

namespace cantle::proto::quorum {

// Beyond these limits, a read goes ahead without reserving.
constexpr size_t kReservationsMax = 256;                // on a partition
constexpr size_t kReservedBytesMax = size_t{96} << 20;  // on a server
// A reservation with more ranges on a partition covers the whole partition.
constexpr size_t kReservedRangesMax = 256;

constexpr int kCommitsPerLock = 3;  // a lock lasts through its prepare, the decision and its resolve

// Lower goes first. The default, for plain writes, comes after every transaction.
struct Priority {
  base::WallMs started_ms = UINT64_MAX;
  std::optional<uint64_t> reservation{};
  auto operator<=>(const Priority&) const = default;  // NOLINT(modernize-use-nullptr): false positive
};
// Uses the client's start time, on which all partitions agree, unless the client's clock is wrong.
Priority priority_of(const model::Reservation& reservation, base::WallMs now);
base::Status check_reservation(const model::Reservation& reservation);
// `allowance` is the extra time that a commit takes on slow disks or links.
base::Duration hold_time(const model::Reservation& reservation, base::Duration allowance);

class Reservations {
 public:
  struct Claim {
    model::PartitionId partition;
    Priority priority;    // with a reservation ID
    base::Instant until;  // only a reservation's first claim on a partition sets this
  };
  // Reserves nothing if an older reservation is in the way, and returns that.
  std::optional<Blocker> take(const Claim& claim, std::span<const std::string_view> keys);
  std::optional<Blocker> take(const Claim& claim, const KeyRange& range);
  void extend(const model::PartitionId& partition, uint64_t id, base::Instant until);  // if it is still held
  void release(const model::PartitionId& partition, uint64_t id);
  void expire(base::Instant now);
  void limit_bytes(size_t bytes) { bytes_max_ = std::min(bytes_max_, bytes); }

  bool empty() const { return partitions_.empty(); }
  bool empty(const model::PartitionId& partition) const { return entries(partition).empty(); }
  bool holds(const model::PartitionId& partition, uint64_t id) const;
  std::optional<Blocker> blocker(const model::PartitionId& partition, const Priority& priority,
                                 std::string_view key) const;

 private:
  struct Entry {
    Priority priority;
    base::Instant until;
    std::set<std::string, std::less<>> keys{};
    // Further keys of a large transaction. A younger reservation of a range does not wait for these.
    absl::flat_hash_set<uint64_t> key_hashes{};
    std::vector<KeyRange> ranges{};
    size_t bytes = 0;

    bool has_key(std::string_view key) const;
    bool precedes(const Priority& other) const { return priority < other && priority.reservation != other.reservation; }
  };
  std::span<const Entry> entries(const model::PartitionId& partition) const;
  Entry* make_room(const Claim& claim, size_t bytes);
  void add_key(Entry& entry, std::string_view key);

  std::map<model::PartitionId, std::vector<Entry>> partitions_;
  size_t bytes_ = 0, bytes_max_ = kReservedBytesMax;
};

}  // namespace cantle::proto::quorum
