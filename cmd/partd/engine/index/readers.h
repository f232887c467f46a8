// Readers: gets and scans: the overlay's newest, then the index; on the loop, or on a read thread.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/store/index/tenure.h"

namespace cantle::store {

struct Entry;
struct ScanPlan;

// A record that owns its value, unlike Found.
struct Fetched {
  bool deleted = false;
  model::Version version;
  std::string value;
  uint8_t flags = 0;
  base::WallMs expires_ms = 0;
};
struct ScanRow {
  std::string key;
  Fetched record;
};
struct ScanRows {
  std::vector<ScanRow> rows;
  ScanEnd end;
};
struct Offer {
  std::string_view key;
  model::Version version;
};

// Rows of Db::records that a read thread has looked up.
struct LoadedRows {
  std::optional<uint64_t> snapshot;
  std::string packed{};  // all rows, without an allocation for each
  void pack(std::string_view key, std::optional<std::string_view> row);
};

class Readers {
 public:
  Readers(const Environment& env, Catalog& catalog, RecordCache& cache, Superblock& superblock, Memtable& memtable)
      : env_(env), catalog_(catalog), cache_(cache), superblock_(superblock), memtable_(memtable) {}

  // `partition` must have a live replica. Views are valid until the next get() or the end of the loop iteration. All
  // reads of one iteration see one snapshot of the index.
  base::Result<std::optional<Found>> get(const model::PartitionId& partition, std::string_view key);
  using Each = std::function<bool(std::string_view key, const Found& found)>;
  base::Result<ScanEnd> scan(const model::PartitionId& partition, const ScanRange& range, const Each& each);
  // scan() on a read thread, for when the index is not in memory. The memtable's records are taken now.
  void scan_async(const model::PartitionId& partition, const ScanRange& range,
                  std::function<void(base::Result<ScanRows>)> done);
  // Overlaps the CPU cache misses of the gets that follow.
  void prefetch(const model::PartitionId& partition, std::span<const std::string_view> keys);
  // True if get() would wait for the disk; see PageLoader. Cheap while the index is in memory.
  bool needs_disk(const model::PartitionId& partition, std::string_view key);
  // The ascending indexes of the offers that the replica does not hold durably at that version or a newer one.
  base::Result<std::vector<uint32_t>> lacking(const model::PartitionId& partition, const std::vector<Offer>& offers);
  // At most n - 1 keys that divide the partition into n parts of about equal size. Reads the index on a read thread.
  void sample(const model::PartitionId& partition, uint32_t n,
              std::function<void(base::Result<std::vector<std::string>>)> done);
  // Payload bytes and records as of the last flush. `exact` is false while the child of a split is being recounted.
  struct Size {
    uint64_t bytes = 0, records = 0;
    bool exact = true;
  };
  Size size(const model::PartitionId& partition);

  // For the other parts of the engine.
  base::Result<Reader*> turn_reader();
  void end_turn();
  // True if get() has assembled so many large values that further reads should wait for the next turn.
  bool turn_is_full() const { return turn_bytes_ >= kTurnBytesMax; }
  void begin_ingest();
  // Begins a read on a read thread, now or when one of those under way has ended: each holds a slot of the index.
  void read_async(std::function<void()> begin);
  // A snapshot of now, for a read thread; back into the pool when let go.
  base::Result<std::shared_ptr<Reader>> pooled_reader();
  void give_back(std::shared_ptr<Reader> reader);
  // Lets get() use the rows until the end of the turn. False if the index has changed since they were read.
  bool use_loaded(LoadedRows& rows);
  // Searches around recent deletes on a read thread, so that the first scan after a mass delete is fast too.
  void find_tombstone_runs();
  void tick();
  uint64_t reads() const { return reads_; }  // on the loop
  uint64_t scanned_rows() const { return scanned_rows_; }
  void open_reader();
  void end_ingest();

 private:
  static constexpr size_t kTurnBytesMax = size_t{8} << 20;
  struct Scan;
  void begin_scan(const model::PartitionId& partition, const ScanRange& range,
                  std::function<void(base::Result<ScanRows>)> done);
  void begin_sample(const model::PartitionId& partition, uint32_t n,
                    std::function<void(base::Result<std::vector<std::string>>)> done);
  void run_scan(const std::shared_ptr<Scan>& scan);
  base::Result<std::optional<Found>> found_in(const Entry& e);
  base::Result<std::optional<std::string_view>> stored_row(Reader& reader, std::string_view key) const;
  ScanPlan plan_for(const Log& log, const ScanRange& range);
  void search_around(const Log& log, const std::string& key);
  bool find_cached(model::ExtentId extent, std::string_view key, std::optional<Found>& found);

  const Environment& env_;
  Catalog& catalog_;
  RecordCache& cache_;
  Superblock& superblock_;
  Memtable& memtable_;

  std::unique_ptr<Reader> turn_;
  // In the snapshot of turn_. The views point into loaded_rows_.
  absl::flat_hash_map<std::string_view, std::optional<std::string_view>> loaded_;
  uint64_t reads_ = 0, scanned_rows_ = 0;
  bool turn_open_ = false;
  bool turn_stale_ = false;  // its snapshot may be older than an ingested chunk
  bool searching_ = false;
  model::PartitionId searched_;  // partitions take turns
  std::deque<std::string> loaded_rows_;
  std::string value_;  // the last one that get() had to assemble, decompress or read from the journal
  size_t turn_bytes_ = 0;
  // Of the pages that read threads have scanned and the loop has not yet delivered.
  std::shared_ptr<std::atomic<size_t>> scanned_bytes_ = std::make_shared<std::atomic<size_t>>(0);
  size_t ingesting_ = 0;  // chunks on their way into the index, past the overlay: the cache stays empty meanwhile
  std::vector<std::shared_ptr<Reader>> pool_;
  size_t reads_under_way_ = 0;  // on read threads, or on their way there
  std::deque<std::function<void()>> reads_waiting_;
};

}  // namespace cantle::store
