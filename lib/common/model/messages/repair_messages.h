// Messages for anti-entropy and repair (design/interface.md). All keys are routing keys.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/version.h"

namespace cantle::model {

constexpr size_t kRepairBuckets = 128;

struct RepairRow {
  std::string key, value;
  Version version;
  bool deleted = false;
  uint8_t flags = 0;
  std::optional<uint64_t> expires_ms{};
  CANTLE_FIELDS(key, value, version, deleted, flags, expires_ms)
  bool operator==(const RepairRow&) const = default;
};

// repair.read: one replica compares a key range with another.
struct RepairRead {
  PartitionId partition;
  Interval range;
  // None: send all rows. One: only report whether the range differs. kRepairBuckets: send the buckets that differ.
  std::vector<uint64_t> hashes;
  Lsn lsn;        // quorum tables: answer catching_up until the log is visible up to here
  Epoch epoch{};  // of the log at `lsn`: answer diverged if the local log has another
  CANTLE_FIELDS(partition, range, hashes, lsn, epoch)
};
struct RepairReadReply {
  bool differs = false;
  bool intact = true;           // false: rows of the range may be damaged or missing on the peer
  std::vector<RepairRow> rows;  // tombstones included
  std::string resume;           // not empty: the range is too large, and only keys below this one were read
  Lsn lsn;
  CANTLE_FIELDS(differs, intact, rows, resume, lsn)
};

enum class RepairMode : uint8_t { verify = 1, repair = 2, accept_loss = 3 };

// repair.check: a client has one replica check the page of records that starts at `from`.
struct RepairCheck {
  PartitionId partition;
  std::string from;
  RepairMode mode = RepairMode::verify;
  CANTLE_FIELDS(partition, from, mode)
};
struct RepairCheckReply {
  std::string resume;  // empty: the page ends the partition
  uint64_t records = 0, bytes = 0;
  uint64_t sent = 0;                   // bytes of requests and replies between replicas
  uint64_t repaired = 0;               // damaged ranges and divergent records
  uint64_t lost = 0;                   // damaged ranges discarded under accept_loss
  uint64_t damaged = 0, diverged = 0;  // ranges and records that are still wrong
  std::string problem;                 // describes one of them, or a lost range
  std::string skipped;                 // why a peer could not be compared
  CANTLE_FIELDS(resume, records, bytes, sent, repaired, lost, damaged, diverged, problem, skipped)
};

}  // namespace cantle::model
