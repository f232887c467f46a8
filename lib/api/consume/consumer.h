// Consumer: performs the steps of a ConsumePlan, for the C++ and C interfaces.
//
//   Consumer::next(consumer, wait, ...);  // a batch; if it needs a commit, then in each run of a transaction:
//   consumer->claim(txn, ...);            // true: apply the batch
//
// Threads: any. Ownership: a pending next() keeps it alive. Destroying it closes its watch.
#pragma once

#include <memory>
#include <mutex>

#include "lib/api/consume/consume_plan.h"
#include "lib/api/txn_runner.h"
#include "lib/client/cancellation.h"
#include "lib/common/io/task.h"

namespace cantle::api {

class Consumer {
 public:
  struct Settings {
    std::string table;
    Checkpoint checkpoint;
    WatchOptions watch;
    size_t batch_size = 0;  // 0: the largest
  };

  // `watch_id` is unique within the client.
  Consumer(std::shared_ptr<IoThread> thread, uint64_t watch_id, Settings settings);
  ~Consumer();

  // Waits for changes for `wait`, but at most 3 seconds. Call it again after any error; it pauses by itself.
  static void next(const std::shared_ptr<Consumer>& self, Duration wait, Callback<Batch> done);
  // Binds the run of `txn` to the last result of next(). False: another instance was first, so the run writes nothing.
  void claim(TxnRunner& txn, Callback<bool> done);

 private:
  io::Task<Result<Batch>> next_batch(Duration wait, client::Cancellation cancellation);
  io::Task<ConsumePlan::Step> read_checkpoint(base::Duration pause, client::Cancellation cancellation);
  io::Task<ConsumePlan::Step> poll(ConsumePlan::Poll step, Duration wait);

  const std::shared_ptr<IoThread> thread_;
  const uint64_t watch_id_;
  const Settings settings_;
  std::mutex mutex_;      // guards the members below
  bool waiting_ = false;  // a next() is pending, and only its task uses the plan, without the mutex
  ConsumePlan plan_;
};

}  // namespace cantle::api
