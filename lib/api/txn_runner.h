// TxnRunner: an optimistic transaction through all its runs, for the C++ and C interfaces.
//
//   auto txn = std::make_shared<TxnRunner>(thread, client_timeout, options);
//   txn->read(gets, ...);  txn->add(write);  txn->finish(true, ...);   // false: repeat all of it
//
// Invariants
//   * Calls take effect in the order in which they are made, also if the caller does not wait for them.
//   * The first error of a run prevents its commit, even if the caller ignores it or rolls back to a savepoint.
//   * A write is buffered, or refused, before add() returns. A read takes along the writes that it must see.
// Threads: any. Each read, scan or finish is one request to the IoThread, and runs there as a task.
// Ownership: pending calls keep it alive.
#pragma once

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "lib/api/io_thread.h"
#include "lib/api/serial_queue.h"
#include "lib/api/write_buffer.h"
#include "lib/client/txn/reads.h"

namespace cantle::api {

using RecordHeads = std::vector<std::optional<RecordHead>>;

// A snapshot read adds no conflict.
enum class Isolation : uint8_t { serializable, snapshot };

class TxnRunner : public std::enable_shared_from_this<TxnRunner> {
 public:
  TxnRunner(std::shared_ptr<IoThread> thread, Duration default_timeout, const TxnOptions& options);

  void read(std::vector<TxnOp> gets, Isolation isolation, Callback<RecordHeads> done);  // gets or heads
  void scan(const std::string& table, const ScanOptions& options, Isolation isolation, Callback<Page> done);
  // Reads the key of `write`. If it has the value `expected` (unset: it is absent), `write` becomes the run's last
  // write. Otherwise the result is false, and the commit only confirms the reads. The key may be reserved. A run with
  // several claims commits only if all of them hold.
  void claim(std::optional<std::string> expected, TxnOp write, Callback<bool> done);
  // These do not wait. Once one has failed, all return that error until the run ends.
  Status add(const TxnOp& op);  // a write or a check
  Status remove_range(const std::string& table, const KeyRange& range);
  Status begin_savepoint();
  Status end_savepoint(bool undo);
  Status reject(const Error& error);
  Status status();
  // Confirms the reads and, with `commit`, applies the checks and writes. False: a conflict, and the next run may
  // begin. Any other result ends the transaction.
  void finish(bool commit, Callback<bool> done);
  // Ends the transaction without confirming its reads, and frees the keys that it has reserved. A finish() that is
  // pending completes first.
  void abandon();
  // Stops all requests of the transaction, also those of a pending finish().
  const client::Cancellation& cancellation() const { return cancellation_; }

 private:
  using Clock = std::chrono::steady_clock;
  using Self = std::shared_ptr<TxnRunner>;
  // A task can fail with an internal error, or return a public one.
  template <class T>
  using Step = io::Task<Result<T>>;
  enum class StepKind : uint8_t { read, finish };

  // Lets a repeated scan with a limit start after the records that the run has deleted, as when it empties a queue.
  using ScanName = std::tuple<std::string, std::string, std::string, std::string, std::string, bool, Isolation>;
  struct ScanProgress {
    std::string cursor{};             // the run has read and deleted every stored record before it
    std::vector<std::string> keys{};  // of the stored records that the last scan found after it
    std::shared_ptr<const model::Metadata> map{};
  };
  struct Read {
    std::vector<TxnOp> gets{};
    Isolation isolation = Isolation::serializable;
    client::TxnBuilder stored{};       // the same with stored keys
    std::vector<BufferedOpPtr> own{};  // for each get; null: the key has not been written
  };

  Status change(const std::function<base::Status()>& apply);
  void refuse(const Error& error);
  void step(std::function<void(const Self&)> body);
  template <class T>
  void step(StepKind kind, Step<T> task, Callback<T> done);
  void attach(Session& session);
  Error fail(const Error& error);

  Read prepare_read(std::vector<TxnOp> gets, Isolation isolation);
  base::Status find_own_writes(Read& wanted);
  Step<RecordHeads> run_read(Read wanted);
  base::Result<RecordHeads> with_own_writes(const Read& wanted, std::vector<model::TxnValue> values);
  Step<bool> run_claim(Read wanted, std::optional<std::string> expected);
  Step<Page> run_scan(model::ScanRequest request, Isolation isolation, WriteChanges changes);
  Step<bool> run_finish(bool commit, WriteBuffer buffer);
  Step<client::TxnBuilder> build_commit(WriteBuffer& buffer);
  Step<bool> start_next_run();

  const std::shared_ptr<IoThread> thread_;
  const base::Duration timeout_;
  const bool timeout_is_default_;
  const Clock::time_point began_ = Clock::now();
  const client::Cancellation cancellation_ = client::Cancellation::create();
  std::atomic<size_t> pending_finishes_ = 0;
  std::mutex mutex_;  // guards the next three members, and keeps steps in the order of their calls; no step takes it
  WriteBuffer buffer_;
  std::vector<TxnOp> last_writes_;  // of claim()
  std::optional<Error> refusal_;
  SerialQueue steps_;  // only the current step uses the members below
  bool claim_lost_ = false;
  Session* session_ = nullptr;  // these two serve all runs, and are used only on the client's thread
  std::unique_ptr<client::TxnReads> reads_;
  std::map<std::string, uint64_t> default_ttls_ms_;  // by table
  std::map<ScanName, ScanProgress> scans_;
  std::map<std::string, ScannedWrites> scanned_writes_;  // by table
  std::optional<Error> failure_;
  Clock::time_point run_began_ = began_;
  uint64_t runs_ = 1;
  bool ended_ = false;
};

}  // namespace cantle::api
