// Horizon: the versions of a push table that were confirmed on every replica, so that their tombstones can be collected
// (cantle-replication(7)). It is kept per key range because merged partitions may have different horizons.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/version.h"

namespace cantle::model {

constexpr uint32_t kHorizonFormat = 3;  // hashes of older data directories include tombstones

struct Horizon {
  struct Range {
    Interval keys;
    Version version;
    CANTLE_FIELDS(keys, version)
    bool operator==(const Range&) const = default;
  };
  std::vector<Range> ranges;  // may overlap; the highest version applies
  TxnSeq txnseq;              // the newest partition map entry whose replicas agreed on a range
  CANTLE_FIELDS(ranges, txnseq)
  bool operator==(const Horizon&) const = default;

  // For a key, or for all keys of an interval. Zero: none.
  template <class Keys>
  Version at(const Keys& keys) const {
    Version version;
    for (const auto& range : ranges)
      if (range.keys.contains(keys)) version = std::max(version, range.version);
    return version;
  }
  Version highest() const {
    Version version;
    for (const auto& range : ranges) version = std::max(version, range.version);
    return version;
  }
  // Adds the part of `other` that lies in `keys`.
  void raise(const Horizon& other, const Interval& keys) {
    txnseq = std::max(txnseq, other.txnseq);
    for (const auto& range : other.ranges) {
      const auto common = range.keys.intersect(keys);
      if (common.empty() || at(common) >= range.version) continue;
      std::erase_if(ranges, [&](const Range& r) { return common.contains(r.keys) && r.version <= range.version; });
      ranges.push_back({common, range.version});
    }
  }
};

// What a replica stores for tombstone collection.
struct TombstoneState {
  // Push tables.
  Horizon horizon;
  Version floor;            // no new write is accepted at or below it; never below the horizon
  bool unverified = false;  // may hold deleted records whose tombstones the other replicas have collected
  // Quorum tables: the log was applied up to `mark` at wall time `mark_ms`.
  Lsn mark;
  uint64_t mark_ms = 0;
  CANTLE_FIELDS(horizon, floor, unverified, mark, mark_ms)
  bool operator==(const TombstoneState&) const = default;

  void raise(const Horizon& other, const Interval& keys) {
    horizon.raise(other, keys);
    floor = std::max(floor, horizon.highest());
  }
  // For the result of a split or merge.
  void inherit(const TombstoneState& parent, const Interval& keys) {
    raise(parent.horizon, keys);
    floor = std::max(floor, parent.floor);
  }
};

// A record or tombstone without its value.
struct RowVersion {
  std::string key;
  Version version;
  bool deleted = false;
  std::optional<uint64_t> expires_ms{};
  CANTLE_FIELDS(key, version, deleted, expires_ms)
};

// horizon.sync: asks another replica for its progress, and whether it has `rows`.
struct HorizonSync {
  PartitionId partition;
  TxnSeq txnseq;   // of the partition's map entry; both sides must have the same
  Version target;  // the horizon that the sender wants
  std::vector<RowVersion> rows;
  CANTLE_FIELDS(partition, txnseq, target, rows)
};
struct HorizonSyncReply {
  Version verified;  // every replica has what this one holds up to this version
  Version horizon;   // durable
  bool has_rows = false;
  CANTLE_FIELDS(verified, horizon, has_rows)
};

}  // namespace cantle::model
