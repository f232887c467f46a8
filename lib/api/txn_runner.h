// TxnRunner: an optimistic transaction through all its runs, for the C++ and C interfaces.
//
//   auto txn = std::make_shared<TxnRunner>(thread, client_timeout, options);
//   txn->read(gets, ...);  txn->add(write);  txn->finish(true, ...);   // false: repeat all of it
//
// Invariants
//   * Calls take effect in the order in which they are made, also if the caller does not wait for them.
//   * The first error of a run prevents its commit, even if the caller ignores it.
// Threads: any. Ownership: pending calls keep it alive.
#pragma once

#include <chrono>
#include <memory>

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
  void scan(std::string table, ScanOptions options, Callback<Page> done);
  void add(TxnOp op);  // a write or a check
  void reject(Error error);
  // Confirms the reads and, with `commit`, applies the checks and writes. False: a conflict, and the next run may
  // begin. Any other result ends the transaction.
  void finish(bool commit, Callback<bool> done);
  // Ends the transaction without confirming its reads, and frees the keys that it has reserved.
  void abandon();

 private:
  using Clock = std::chrono::steady_clock;

  void step(std::function<void()> body);
  template <class T>
  void step(Callback<T> done, std::function<void(const Callback<T>&)> body);
  template <class T>
  void call(std::function<void(const client::Done<T>&)> begin, Callback<T> done);
  Error fail(const Error& error);
  Error fail(const base::Error& error);

  void start_read(const std::vector<TxnOp>& gets, const Callback<RecordHeads>& done);
  Result<RecordHeads> with_own_writes(const std::vector<TxnOp>& gets, const std::vector<model::TxnOp>& wanted,
                                      std::vector<model::TxnValue> values);
  void start_finish(bool commit, const Callback<bool>& done);
  Result<bool> end(Result<bool> outcome);
  void start_next_run(const Callback<bool>& done);

  const std::shared_ptr<IoThread> thread_;
  const base::Duration timeout_;
  const bool timeout_is_default_;
  const Clock::time_point began_ = Clock::now();
  SerialQueue steps_;                        // only the current step uses the members below
  std::shared_ptr<client::TxnReads> reads_;  // for all runs; used only on the client's thread
  WriteBuffer buffer_;
  std::vector<TxnOp> checks_;
  std::optional<Error> failure_;
  Clock::time_point run_began_ = began_;
  uint64_t runs_ = 1;
  bool ended_ = false;
};

}  // namespace cantle::api
