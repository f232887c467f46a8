// TxnRunner: an optimistic transaction through all its runs, for the C++ and C interfaces.
//
//   auto txn = std::make_shared<TxnRunner>(thread, client_timeout, options);
//   txn->read(gets, ...);  txn->add(write);  txn->finish(true, ...);   // false: repeat all of it
//
// Invariants
//   * Calls take effect in the order in which they are made, also if the caller does not wait for them.
//   * The first error of a run prevents its commit, even if the caller ignores it or rolls back to a savepoint.
//   * A write is buffered, or refused, before add() returns. A read takes along the writes that it must see.
// Threads: any. Ownership: pending calls keep it alive.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

#include "lib/api/io_thread.h"
#include "lib/api/serial_queue.h"
#include "lib/api/write_buffer.h"
#include "lib/client/txn/reads.h"

namespace cantle::api {

using RecordHeads = std::vector<std::optional<RecordHead>>;

class TxnRunner : public std::enable_shared_from_this<TxnRunner> {
 public:
  TxnRunner(std::shared_ptr<IoThread> thread, Duration default_timeout, const TxnOptions& options);

  void read(std::vector<TxnOp> gets, Callback<RecordHeads> done);  // gets or heads
  void scan(const std::string& table, const ScanOptions& options, Callback<Page> done);
  // These do not wait. Once one has failed, all return that error until the run ends.
  Status add(const TxnOp& op);  // a write or a check
  Status begin_savepoint();
  Status end_savepoint(bool undo);
  Status reject(const Error& error);
  Status status();
  // Confirms the reads and, with `commit`, applies the checks and writes. False: a conflict, and the next run may
  // begin. Any other result ends the transaction.
  void finish(bool commit, Callback<bool> done);
  // Ends the transaction without confirming its reads, and frees the keys that it has reserved.
  void abandon();

 private:
  using Clock = std::chrono::steady_clock;

  // Lets a repeated scan with a limit start after the records that the run has deleted, as when it empties a queue.
  using ScanName = std::tuple<std::string, std::string, std::string, std::string, std::string, bool>;
  struct ScanProgress {
    std::string cursor{};             // the run has read and deleted every stored record before it
    std::vector<std::string> keys{};  // of the stored records that the last scan found after it
    std::shared_ptr<const model::Metadata> map{};
  };
  struct Read {
    std::vector<TxnOp> gets{};
    client::TxnBuilder stored{};       // the same with stored keys
    std::vector<BufferedOpPtr> own{};  // for each get; null: the key has not been written
  };

  Status change(const std::function<base::Status()>& apply);
  void refuse(const Error& error);
  void step(std::function<void()> body);
  template <class T>
  void step(Callback<T> done, std::function<void(const Callback<T>&)> body);
  template <class T>
  void call(std::function<void(const client::Done<T>&)> begin, Callback<T> done);
  Error fail(const Error& error);
  Error fail(const base::Error& error);

  base::Result<Read> prepare_read(std::vector<TxnOp> gets);
  void start_read(const std::shared_ptr<const Read>& wanted, const Callback<RecordHeads>& done);
  Result<RecordHeads> with_own_writes(const Read& wanted, std::vector<model::TxnValue> values);
  void start_scan(const model::ScanRequest& request, const std::shared_ptr<const WritesInRange>& own,
                  const Callback<Page>& done);
  void check_and_commit(const std::shared_ptr<WriteBuffer>& buffer, const Callback<bool>& done);
  void send_commit(base::Result<client::TxnBuilder> built, const Callback<bool>& done);
  Result<bool> end(Result<bool> outcome);
  void start_next_run(const Callback<bool>& done);

  const std::shared_ptr<IoThread> thread_;
  const base::Duration timeout_;
  const bool timeout_is_default_;
  const Clock::time_point began_ = Clock::now();
  std::mutex mutex_;  // guards the next two members, and keeps steps in the order of their calls; no step takes it
  WriteBuffer buffer_;
  std::optional<Error> refusal_;
  SerialQueue steps_;                                // only the current step uses the members below
  bool finishing_ = false;                           // the run's commit has begun
  std::shared_ptr<client::TxnReads> reads_;          // for all runs; used only on the client's thread
  std::map<std::string, uint64_t> default_ttls_ms_;  // by table
  std::map<ScanName, ScanProgress> scans_;
  std::optional<Error> failure_;
  Clock::time_point run_began_ = began_;
  uint64_t runs_ = 1;
  bool ended_ = false;
};

}  // namespace cantle::api
