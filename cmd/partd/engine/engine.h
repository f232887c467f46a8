// Engine: the store of one partd: journal, overlay, index, and the partitions in them. The same code runs
// in the daemon and in the simulator; only Disk, IndexFactory, Executor and Clock differ.
//
// Use
//   TRY_ASSIGN(auto engine, Engine::open({disk, indexes, executor, clock, page.get()}, config, identity));
//   engine->report()                                     // what recovery found
//   engine->on_fatal([&](const Error& e) { exit… });     // a failed sync or write is final
//   TRY(engine->tenures().create(spec, [](Status s) { … }));       // durable when called back
//   TRY_ASSIGN(auto lsn, engine->appender().append(partition, payload, [](Result<Lsn> durable) { … }));
//   TRY_ASSIGN(auto found, engine->readers().get(partition, key)); // only what is durable is ever seen
//   engine->tick();                                      // every 50 to 200 ms
//   engine->shutdown([] { … });                          // drains, checkpoints, marks the root clean
//
// Engine opens the store and hands out the parts that own its state. A caller includes the headers of the parts that it
// uses, and may keep a reference to a part for as long as the engine exists.
//
// Push tables: committed means durable here; in overlay, index and ingest the newest version of a key wins, so
// records may come in any order and more than once.
//
// Quorum tables (create() with LogMode::quorum): the log is the same on every replica, and what is in it counts when
// it is committed. See log/quorum_logs.h.
//
// A record of theirs that says whose write it was (client, series) is in the client's series as soon as the record is
// visible, goes into the index with it, and is forgotten kSeriesExpiryMs of log time later.
//
// Invariants
//   * A done callback that says ok comes after the fdatasync that covers its block, and all blocks before it
//     in the journal, in the order of the appends (invariant 5 of design/README.md, R01).
//   * The index never holds what is not durable in the journal; the applied LSN never passes the durable one
//     (invariant 8).
//   * After a fatal error nothing is called back with ok any more, and nothing is written.
//   * LSNs of a partition are contiguous; its log on this server is chained; a child's begins behind its
//     parent's last block. A quorum table's parent ends at the cut, on every replica at the same block.
//   * A divide changes memory at once and the index in one transaction; it costs the same whatever the size (S45).
//   * Nothing of an extent that an owner has is freed; a new tenure always has a new extent.
//   * Of a quorum table only what is committed is ever read or in the index; what is not stays in the journal, and is
//     found again by every recovery, until it is committed or cut.
//   * A log is cut by truncate() alone, never below its commit LSN; a block that was cut is not confirmed any more, and
//     goes to the trash.
//
// Ownership: owns none of its Parts; they must outlive it. Destroying it without shutdown() is a crash, and
// recovery copes with it; callbacks not yet made are never made.
// Threads: the loop thread only; callbacks are made on it, never from inside the call that takes them.
// Units: bytes; Durations.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"
#include "lib/store/disk/data_dir.h"
#include "lib/store/disk/disk.h"
#include "lib/store/disk/executor.h"
#include "lib/store/disk/live_page.h"
#include "lib/store/disk/position.h"
#include "lib/store/index/index.h"
#include "lib/store/index/tenure.h"

namespace cantle::store {

using Done = std::function<void(base::Status)>;

struct EngineConfig {
  uint64_t segment_bytes = uint64_t{64} << 20;  // of each journal segment; at least 16 KiB
  uint64_t overlay_bytes = uint64_t{64} << 20;  // both halves together
  // From that many bytes in the overlay on (a quarter of it at most), values of that size or more are left in the
  // journal: memory is not what bounds a stream, and the index need not keep up with it.
  uint64_t spill_from = uint64_t{16} << 20;
  uint32_t spill_value = 1024;
  base::Duration overlay_age = std::chrono::seconds(1);
  uint64_t group_bytes_max = uint64_t{8} << 20;   // of one sync group
  uint64_t queue_bytes_max = uint64_t{32} << 20;  // appended and not yet durable
  uint64_t slice_bytes = uint64_t{4} << 20;       // of one apply transaction
  uint32_t slice_records = 8192;
  base::Duration checkpoint_interval = std::chrono::seconds(5);
  base::Duration retention_time = std::chrono::hours(24);  // for those that have not confirmed
  uint64_t retention_bytes = 0;                            // 0: a tenth of the disk, 64 GiB at most
  uint64_t reserve_bytes = 0;  // 0: a twentieth of the disk, 256 MiB at most; below: read-only
  base::Duration trash_time = std::chrono::hours(24);
  uint32_t checksum_rows = 5000;  // rows of an old index that get checksums in one tick
  uint32_t free_records = 2000;  // records freed in one background transaction
  // Payloads of quorum tables' blocks that are not committed yet, in memory; past it they are read again from the
  // journal when they commit.
  uint64_t tail_bytes = uint64_t{16} << 20;
  uint64_t record_cache_bytes = uint64_t{64} << 20;
  // Size of the index from which scattered writes go to sorted runs. With 0 all writes do, however few.
  uint64_t runs_from = uint64_t{128} << 20;
  uint32_t run_block_bytes = 4080;  // at most 32 KiB; the default fills one page of LMDB
  uint32_t read_threads = 4;        // of the Executor
  // For recovery, until Engine::set_uncompressed(). Read only by Engine::open().
  std::span<const model::TableUuid> uncompressed_tables{};
  // Memory for the journal positions of log blocks.
  uint64_t block_index_bytes = uint64_t{8} << 20;
  uint32_t epochs_kept = 256;  // applied epochs in a quorum log's list; at least 1
};

struct EngineParts {
  Disk& disk;
  IndexFactory& indexes;
  Executor& executor;
  base::Clock& clock;
  LivePage* live = nullptr;  // told the durable end, if given; asked for that of the life before
};

struct RecoveryReport {
  bool clean = false;          // the root said so
  bool first = false;          // an empty directory
  bool index_rebuilt = false;  // the index was damaged, foreign or gone; tenures that are not `whole` need their peers
  uint64_t frames = 0, records = 0, bytes = 0;  // replayed
  uint64_t torn_bytes = 0;                      // cut from the tail, zeroed and synced
  std::vector<DamagedPlace> damaged;
  // Of a damaged end of the journal, which is neither in the trash, for want of room, nor written over: the journal
  // goes on behind it.
  uint64_t left_bytes = 0;
  base::Duration took{};
};

struct EngineStatus {
  bool read_only = false;
  std::string read_only_reason;
  bool faulted = false;
  JournalPosition head;  // the first byte not durable
  uint64_t oldest_segment = 0, segments = 0, journal_bytes = 0;
  uint64_t overlay_bytes = 0, overlay_records = 0;
  uint64_t cache_bytes = 0, cache_records = 0, cache_hits = 0, cache_misses = 0;  // of records read before
  uint64_t backlog_bytes = 0;  // of the journal, not in the index yet
  uint64_t appended_blocks = 0, appended_bytes = 0, syncs = 0, applied_records = 0;
  uint64_t freeing_extents = 0, trash_tenures = 0;
  uint64_t lost_places = 0;    // damaged blocks that were marked lost
  uint64_t mended_blocks = 0;  // of quorum tables, that came from another replica
  uint64_t tail_bytes = 0;     // of quorum tables: payloads in memory that are not committed
  uint64_t cut_blocks = 0;     // that were cut from quorum tables' logs, and lie in the trash
  Space disk;
  IndexSpace index;
  size_t snapshots = 0;            // of quorum tables' copies that are open for others
  size_t pins = 0;                 // those taken together count once
  uint64_t pinned_bytes = 0;       // memory that only pins keep
  uint64_t reader_lag = 0;         // transactions that the oldest snapshot of any reader is behind
  std::vector<int> stale_readers;  // PIDs of other processes that have held one snapshot for a minute
  bool index_map_full = false;
  uint64_t cold_reads = 0;  // keys given to load()
  uint64_t scanned_rows = 0;  // ScanEnd::examined of all scans
  uint64_t runs = 0, run_bytes = 0, merge_bytes = 0;  // sorted runs; merge_bytes are still to be merged
  bool merges_behind = false;
  uint64_t reads = 0;  // calls of get() and scan()
  uint64_t expiry_unindexed = 0;  // extents whose expiry index is being built
};

class Appender;
class ChangeLog;
class Deduplication;
class ExpiryFinder;
class IndexIntegrity;
class LogReader;
class PageLoader;
class Pins;
class QuorumLogs;
class RangeCounts;
class Readers;
class RecentDeletes;
class Reclaimer;
class Replicas;
class Reshaper;
class SnapshotInstaller;
class Snapshots;
class Sweeper;
class Tenures;
class TxnEntries;
struct Offer;

class Engine {
 public:
  static base::Result<std::unique_ptr<Engine>> open(EngineParts parts, const EngineConfig& config,
                                                    const Identity& identity);
  ~Engine();

  const RecoveryReport& report() const;
  EngineStatus status() const;
  void on_fatal(std::function<void(const base::Error&)> fn);
  // Called on the loop each time the server turns read-only or back.
  void on_read_only(std::function<void(bool read_only, const std::string& reason)> fn);
  // Time passed: age of the overlay, checkpoints, space, retention, trash, freeing, scanning of unknown hashes.
  void tick();
  // While false, neither the trash nor the journal is released because of its age. True at first.
  void set_clock_confirmed(bool confirmed);
  // Applies everything, writes a clean root, calls back. Appends are refused from here on.
  void shutdown(std::function<void(base::Status)> done);

  // Applies all that is durable now, then calls back. Tests, snapshots, `hash`.
  void drain(Done done);

  // The parts, with their headers.
  Replicas& replicas() const;                   // replicas.h: which replicas exist, and their log positions
  Tenures& tenures() const;                     // tenures.h: create, bootstrap and drop them
  Reshaper& reshaper() const;                   // reshaper.h: split and merge them
  Appender& appender() const;                   // log/appender.h: write push logs
  QuorumLogs& quorum_logs() const;              // log/quorum_logs.h: write quorum logs
  LogReader& log_reader() const;                // log/log_reader.h: read quorum logs for other replicas
  Deduplication& deduplication() const;         // log/deduplication.h: clients' sequence numbers
  ChangeLog& changes() const;                   // log/change_log.h: committed changes by key range, for watches
  Snapshots& snapshots() const;                 // snapshots.h: send snapshots of quorum replicas
  SnapshotInstaller& installer() const;         // snapshot_installer.h: receive them
  Readers& readers() const;                     // index/readers.h: gets and scans
  PageLoader& loader() const;                   // index/page_loader.h: gets that need the disk
  Pins& pins() const;                           // index/pins.h: scans of one state over many pages
  Sweeper& sweeper() const;                     // index/sweeper.h: collect tombstones
  ExpiryFinder& expiry_finder() const;          // index/expiry_finder.h: find expired records
  IndexIntegrity& integrity() const;            // index/index_integrity.h: list and replace damaged records
  Reclaimer& reclaimer() const;                 // index/reclaimer.h: report and free disk space
  const TxnEntries& txn_entries() const;        // log/txn_entries.h: locks and decisions of transactions
  const RecentDeletes& recent_deletes() const;  // index/recent_deletes.h
  RangeCounts& range_counts();                  // index/range_counts.h
  // The index, for snapshots and samples within this process. Readers only.
  Index& index();

  // The lowest LSN of a tenure's log that some target has not confirmed; its segments stay within the retention
  // bounds. Max: nothing is needed. What was never set is needed from the log's start.
  void set_needed(const TenureId& id, model::Lsn from);
  // Keeps the log for a replica that is fetching that snapshot from another server, for as long after the last call as
  // Snapshots::read_snapshot() would. A disk that is short of space overrides it.
  void retain_log(const model::PartitionId& partition, uint64_t snapshot);
  // Replaces the set of tables whose new values are stored uncompressed.
  void set_uncompressed(std::set<model::TableUuid> tables);
  // By how many bytes the index can grow before the server turns read-only.
  uint64_t index_room() const;
  // Hash and counts of exactly the log up to the returned point; drains the overlay first, and scans what is not known
  // yet.
  struct HashAt {
    ContentHash hash;
    model::LogPoint at;
  };
  void hash(const model::PartitionId& partition, std::function<void(base::Result<HashAt>)> done);
  // Push tables: called just before the tombstone of an expired record becomes visible, also if it is a duplicate.
  using ExpiryListener = std::function<void(const model::TableUuid&, const model::PartitionId&, const Offer&)>;
  void on_push_expiry(ExpiryListener listener);
  // Quorum tables: the same on every replica, with the time at which the record expired.
  void on_quorum_expiry(std::function<void(base::WallMs)> listener);

  struct Impl;  // engine_impl.h

 private:
  explicit Engine(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace cantle::store
