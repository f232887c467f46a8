// Index: an ordered key-value store with a few named databases, one writer and snapshot readers; LMDB's
// commit semantics behind an interface. LmdbIndex is the real one, MemIndex the simulator's.
//
// Use
//   TRY_ASSIGN(auto txn, index.begin());            // on the apply lane
//   TRY(txn->put(Db::records, key, value));
//   TRY(txn->commit());                             // atomic and durable, or nothing happened
//   auto reader = index.reader();  reader->renew(); // a snapshot as of now
//   TRY_ASSIGN(auto value, reader->get(Db::records, key));
//   reader->reset();                                // lets go of the snapshot
//
// Invariants
//   * A commit that returned ok survives any crash; one that failed or was cut off by a crash left no
//     trace, except that a crash during commit() may leave all of it.
//   * Views are valid until the next put/del/commit of the write transaction, or until renew/reset of
//     the reader, that gave them.
//   * At most one write transaction at a time; it begins and ends on one thread (LMDB's rule).
//   * A transaction that was not committed is undone by its destructor. After a failed put only the
//     destructor may be called.
//   * No reader keeps a snapshot longer than 250 ms: long work goes on by key. But for the few of Engine::pin.
//
// Errors: no_space: disk or map full, nothing happened, try again when there is room; corrupt: the files
// are damaged; io_error: final (S61).
//
// Threads: begin() and WriteTxn on one thread at a time; a Reader by one thread at a time, any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/interval.h"

namespace cantle::store {

enum class Db : uint8_t { records, pieces, samples, partitions, series, extents, meta, positions };
constexpr int kDbs = 8;

class Integrity;   // checked_index.h
class PageSearch;  // page_search.h
struct MergeStep;  // run_list.h
struct RunList;

struct KeyValue {
  std::string_view key, value;
};

// The error of a read that met a damaged record. The rest of the index is usable, and a peer can answer instead.
constexpr std::string_view kRecordDamage = "damaged-record";  // Error::detail
inline base::Error record_damage() {
  base::Error error(base::Code::corrupt, "index: a record is damaged on this replica (wrong checksum)");
  error.detail = kRecordDamage;
  return error;
}
inline bool is_record_damage(const base::Error& error) {
  return error.code == base::Code::corrupt && error.detail == kRecordDamage;
}

// A place in the order of one database. Views as the transaction's.
class Cursor {
 public:
  virtual ~Cursor() = default;
  // First entry at or after `key` ("" = the first of all); nothing past the end.
  virtual base::Result<std::optional<KeyValue>> seek(std::string_view key) = 0;
  // Last entry before `key` ("" = the last of all).
  virtual base::Result<std::optional<KeyValue>> seek_before(std::string_view key) = 0;
  virtual base::Result<std::optional<KeyValue>> next() = 0;
  virtual base::Result<std::optional<KeyValue>> prev() = 0;
  // Damage outside [begin, end) does not fail a move. Unless that range is empty, rows outside it may be left out.
  // The views must outlive the cursor.
  virtual void limit_checks(std::string_view /*begin*/, std::string_view /*end*/) {}
  // Deletes the current row, even if a search for its key would miss it. The cursor must not be used afterwards.
  virtual base::Status erase() { return base::fail(base::Code::invalid, "this cursor cannot delete rows"); }
  // Replaces the value of the current row without a search. The cursor stays usable. False if it did nothing, because
  // the row has another key or the cursor cannot write.
  virtual base::Result<bool> replace(const KeyValue& /*row*/) { return false; }
};

// What readers and write transactions have in common.
class Source {
 public:
  virtual ~Source() = default;
  virtual base::Result<std::optional<std::string_view>> get(Db db, std::string_view key) = 0;
  // A reader's belongs to the current snapshot: destroy it before renew() and reset(). A write transaction's is
  // destroyed before the next put, del or commit.
  virtual base::Result<std::unique_ptr<Cursor>> cursor(Db db) = 0;
  // Adds a key of Db::records to IndexHealth::damaged.
  virtual void report_damage(std::string_view /*key*/) {}
  // Hints, for when Index::cold(). False if get() would wait for the disk.
  virtual bool resident(Db /*db*/, std::string_view /*key*/) { return true; }
  // Starts reading the key's page in the background.
  virtual void prefetch(Db /*db*/, std::string_view /*key*/) {}
  // The same for a value that this source returned and that has not been looked at.
  virtual void prefetch_value(std::string_view /*value*/) {}
  // Not null for the sources of with_checksums().
  virtual Integrity* integrity() { return nullptr; }
};

class Reader : public Source {
 public:
  virtual base::Status renew() = 0;  // resets first if needed; overloaded: no reader slot is free
  virtual void reset() = 0;
  virtual bool active() const = 0;
  // Active readers of one index that return the same number see the same rows. Nothing if that is not known.
  virtual std::optional<uint64_t> snapshot_id() const { return std::nullopt; }
  // Like prefetch() for keys of Db::records, but it may wait for the disk, and other readers may not benefit.
  // It ends the views of the rows that the previous call fetched.
  virtual void fetch(std::span<const std::string> keys) {
    for (const auto& key : keys) prefetch(Db::records, key);
  }
  // Like prefetch_value(), but it may wait and replace values with copies, which last until the next call.
  virtual void fetch_values(std::span<std::string_view> /*values*/) {}
  // Valid for the current snapshot. Null unless the rows are those of an LMDB tree.
  virtual const PageSearch* page_search(Db /*db*/) { return nullptr; }
};

class WriteTxn : public Source {
 public:
  virtual base::Status put(Db db, std::string_view key, std::string_view value) = 0;
  virtual base::Status del(Db db, std::string_view key) = 0;  // fine if it is not there
  virtual base::Status commit() = 0;

  // See checked_index.h. The first call of add_checksums() makes the index unreadable for builds without checksums;
  // each call converts up to `rows_max` more rows per database.
  virtual base::Status add_checksums(uint32_t /*rows_max*/) {
    return base::fail(base::Code::invalid, "this index does not support checksums");
  }
  // Deletes the damaged records found so far and stores their key ranges.
  virtual base::Status quarantine_damage() { return base::ok(); }
  // Does the same, and then declares these keys of Db::records complete.
  virtual base::Status lift_quarantine(const model::Interval& /*keys*/) { return base::ok(); }

  // See run_index.h. Later puts into Db::records, which should ascend, go to a run with blocks of this size, or with 0
  // to the tree. The first run makes the index unreadable for builds without runs.
  virtual void write_run(uint32_t /*block_bytes*/) {}
  virtual base::Status merge_runs(const MergeStep& /*step*/) { return base::ok(); }
};

struct IndexSpace {
  uint64_t map_bytes = 0;                  // the most it can grow to
  uint64_t file_bytes = 0;                 // what it takes now
  uint64_t free_bytes = 0;                 // of that, free for reuse
  uint64_t allocated_bytes = 0;            // on the file system
  uint64_t disk_total = 0, disk_free = 0;  // of that file system; both 0 if unknown
};

// Why Source::resident() cannot tell which pages are in memory.
enum class ProbeFailure : uint8_t { none, page_size, mincore };

struct IndexHealth {
  bool checksummed = false;              // every row has a checksum
  bool needs_quarantine = false;         // call WriteTxn::quarantine_damage()
  std::vector<model::Interval> damaged;  // keys of Db::records, sorted
  std::string condemned;                 // if not empty, why the index must be rebuilt
  ProbeFailure probe_failure = ProbeFailure::none;
  bool faulting = false;  // threads have repeatedly waited for pages in the last minute
};

// Progress of Index::compact(), in transaction numbers.
struct Compaction {
  uint64_t next = 0, end = 0;
};

struct ReaderInfo {
  int pid = 0;
  uint64_t transaction = 0, behind = 0;
  bool other_process = false;
};

class Index {
 public:
  virtual ~Index() = default;
  virtual base::Result<std::unique_ptr<WriteTxn>> begin() = 0;
  virtual std::unique_ptr<Reader> reader() = 0;
  // `count_free`: also free_bytes, which walks the list of free pages.
  virtual base::Result<IndexSpace> space(bool count_free) = 0;
  // Frees reader slots of dead processes (R10). Returns how many.
  virtual int check_readers() = 0;
  // Who holds a snapshot, of all processes, and how many transactions it is behind (R11).
  virtual std::vector<ReaderInfo> readers() = 0;
  virtual IndexHealth health() { return {}; }
  // As this process last committed them; null if unknown. Any thread.
  virtual std::shared_ptr<const RunList> runs() { return nullptr; }
  // True for some seconds after a read had to wait for the disk. Any thread.
  virtual bool cold() const { return false; }
  // Makes the next IndexFactory::open() fail with corrupt. Any thread.
  virtual void condemn(std::string_view /*why*/) {}
  // Returns some free pages to the file system; true when finished. Counts as a write transaction.
  virtual base::Result<bool> compact(Compaction& /*progress*/) { return true; }
};

// The last index that was set aside.
struct DiscardedIndex {
  std::string path;  // empty: none
  uint64_t bytes = 0;
};

// Opens the index, and takes a damaged one out of the way, so that the next open() makes an empty one.
class IndexFactory {
 public:
  virtual ~IndexFactory() = default;
  virtual base::Result<std::unique_ptr<Index>> open() = 0;  // corrupt: damaged, foreign or marked suspect
  virtual base::Status set_aside(std::string_view why) = 0;
  virtual DiscardedIndex discarded() { return {}; }
  virtual base::Status purge_discarded() { return base::ok(); }
};

}  // namespace cantle::store
