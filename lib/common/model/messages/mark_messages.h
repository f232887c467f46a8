// Marks: the log positions of quorum tables at one instant. See cantle-recovery(7) and cantle-protocol(7).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/block.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/timeline.h"

namespace cantle::model {

constexpr uint32_t kMarkLapseMinMs = 250, kMarkLapseMaxMs = 2000;

struct MarkTable {
  static constexpr size_t kListMax = 4096;
  std::string name;
  TableUuid uuid;
  Interval keys{};  // routing keys
  // The leaders must be on this timeline or a later one. Unset: the client does not know about timelines.
  std::optional<Timeline> timeline{};
  CANTLE_FIELDS(name, uuid, keys, timeline)
};

// The methods `mark` and `fence`.
struct MarkRequest {
  std::vector<MarkTable> tables{};
  uint32_t lapse_ms = kMarkLapseMinMs;  // a leader resumes if the next step takes longer
  bool snapshots = false;               // keep the marked state for consistent scans
  uint64_t fence = 0;                   // `fence` only: first raise every partition's fence to this
  uint32_t waited_ms = 0;               // since the first of the caller's consecutive OVERLOADED errors
  std::optional<uint32_t> sharers{};    // between servers: further readers of the snapshots
  CANTLE_FIELDS(tables, lapse_ms, snapshots, fence, waited_ms, sharers)
};

// A change of one of these keys belongs to the mark if its LSN is at most end.lsn, even after later splits and merges.
struct MarkRange {
  TableUuid table{};
  Interval keys{};
  LogPoint end{};
  uint64_t fence = 0;
  ServerId server{};
  uint64_t snapshot = 0;  // ScanCursor::kept on that server
  Timeline timeline{};    // the same in all ranges of a table
  // Between servers: a number like `snapshot` for each sharer. Release 0.9.0 returns none.
  std::optional<std::vector<uint64_t>> shared{};
  CANTLE_FIELDS(table, keys, end, fence, server, snapshot, timeline, shared)
};

struct Mark {
  uint64_t time_ms = 0;             // a label; the mark has no write that began later
  std::vector<MarkRange> ranges{};  // sorted by table and key
  CANTLE_FIELDS(time_ms, ranges)
};

// `mark.step`, between servers. The reply is a Mark with the ranges that the server leads.
enum class MarkStep : uint8_t { quiet = 1, hold = 2, release = 3, cancel = 4 };
struct MarkStepRequest {
  uint64_t id = 0;
  MarkStep step = MarkStep::cancel;
  MarkRequest mark{};                    // quiet only
  std::optional<uint64_t> expired_by{};  // release only: the snapshots omit the records that expire by this time
  CANTLE_FIELDS(id, step, mark, expired_by)
};

// `scan.keep`: restarts the idle time of snapshots, or drops them.
struct ScanKeepRequest {
  std::string table;
  std::vector<uint64_t> snapshots;
  bool release = false;
  bool attach = false;            // drop them soon after this connection closes
  std::optional<bool> reading{};  // true: the reader is not idle, although its pages may come from other servers
  CANTLE_FIELDS(table, snapshots, release, attach, reading)
};

}  // namespace cantle::model
