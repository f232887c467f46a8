// The `watch` RPC: a long poll for the changes after a set of positions (design/watches.md).
//
// A position names a key range, not a partition. The LSNs of a key's changes keep growing through splits and merges,
// so a position stays meaningful however the table is repartitioned.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/horizon.h"
#include "lib/common/model/timeline.h"

namespace cantle::model {

constexpr uint32_t kWatchWaitMaxMs = 60000;

// How much of a server's journal a watch may have seen.
struct WatchPoint {
  static constexpr size_t kListMax = 64;
  ServerNumber server;
  uint64_t run = 0;       // the random ID of its process
  uint64_t sequence = 0;  // the durable end of the journal
  CANTLE_FIELDS(server, run, sequence)
  bool operator==(const WatchPoint&) const = default;
};

// The push replica whose log a position refers to, and what is needed to continue on another one.
struct WatchSource {
  ServerId server;
  Incarnation incarnation;
  uint64_t generation = 0;  // store::ChangeLog::generation()
  uint64_t since_ms = 0;    // a rescan omits older versions
  uint64_t synced_ms = 0;   // the position was up to date at this time or later
  Horizon horizon;          // no tombstone up to here is needed any more
  bool rescan = false;      // the scan replaces a part of the log, so it must find every tombstone
  // These are empty or 0 in a position of an older release.
  std::vector<WatchPoint> points{};  // a cluster that has them all has every delivered change; the last is of `server`
  uint64_t began_ms = 0;             // when the watch began to follow `server`
  uint64_t grace_ms = 0;             // tombstone_grace at synced_ms
  CANTLE_FIELDS(server, incarnation, generation, since_ms, synced_ms, horizon, rescan, points, began_ms, grace_ms)
  bool operator==(const WatchSource&) const = default;
};

struct WatchPosition {
  static constexpr size_t kListMax = 2048;
  Interval keys;                      // routing keys
  std::optional<Lsn> lsn;             // the log continues after it; unset: the server chooses its current end
  Epoch epoch;                        // quorum tables: of that LSN, to detect a rewritten log; 0: unknown
  std::optional<std::string> scan;    // the records from this routing key on come before the log
  std::optional<WatchSource> source;  // push tables
  // Quorum tables: the header checksum of the block that holds `lsn`, because epochs repeat after a rollback.
  std::optional<uint64_t> crc{};
  CANTLE_FIELDS(keys, lsn, epoch, scan, source, crc)
  bool operator==(const WatchPosition&) const = default;

  void narrow(const Interval& to) {
    keys = keys.intersect(to);
    if (scan) scan = std::max(*scan, keys.begin);
    if (scan && !keys.contains(*scan)) scan.reset();
  }
};

struct WatchRequest {
  std::string table;
  TableUuid uuid;  // none: any table of that name
  std::string prefix;
  std::vector<WatchPosition> positions;
  uint32_t wait_ms = 0;
  uint64_t id = 0;                     // unless 0, ends the wait of the caller's earlier request with this ID
  std::optional<Timeline> timeline{};  // of the positions; unset: the server goes by their epochs
  std::optional<bool> with_locks{};    // report WatchResult::lock_lsn
  CANTLE_FIELDS(table, uuid, prefix, positions, wait_ms, id, timeline, with_locks)
};

struct WatchChange {
  std::string key;
  std::optional<std::string> value;  // unset: deleted
  Version version;
  Lsn lsn;  // 0 in a scan
  std::optional<uint64_t> expires_ms;
  std::optional<bool> expired;
  std::optional<uint64_t> crc{};  // WatchPosition::crc at `lsn`
  CANTLE_FIELDS(key, value, version, lsn, expires_ms, expired, crc)
};

struct WatchResult {
  static constexpr size_t kListMax = WatchPosition::kListMax;
  std::vector<WatchChange> changes;
  // After the changes. If its keys end earlier than requested, the remaining keys keep the requested position.
  WatchPosition position;
  std::optional<PartitionId> caught_up;    // the position is at the end of this partition's log
  std::optional<std::string> error, text;  // why this server cannot continue from the position
  std::optional<bool> final{};             // the error holds for every server
  std::optional<std::string> detail{};     // of the error
  // With caught_up: transactions have yet to write watched keys, and took their locks at this LSN or later.
  std::optional<Lsn> lock_lsn{};
  CANTLE_FIELDS(changes, position, caught_up, error, text, final, detail, lock_lsn)
};

struct WatchReply {
  std::vector<WatchResult> results;  // one per position
  CANTLE_FIELDS(results)
};

}  // namespace cantle::model
