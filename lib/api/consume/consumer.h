// Consumer: performs the steps of a ConsumePlan, for the C++ and C interfaces.
//
//   consumer->next(wait, ...);      // a batch; if it needs a commit, then in each run of a transaction:
//   consumer->claim(txn, ...);      // true: apply the batch
//
// Threads: any. Ownership: a pending next() keeps it alive. Destroying it closes its watch.
#pragma once

#include <memory>
#include <mutex>

#include "lib/api/consume/consume_plan.h"
#include "lib/api/txn_runner.h"
#include "lib/client/cancellation.h"

namespace cantle::api {

class Consumer : public std::enable_shared_from_this<Consumer> {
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
  void next(Duration wait, Callback<Batch> done);
  // Binds the run of `txn` to the last result of next(). False: another instance was first, so the run writes nothing.
  void claim(TxnRunner& txn, Callback<bool> done);

 private:
  void advance(const std::function<ConsumePlan::Step()>& decide);
  void perform(const ConsumePlan::ReadCheckpoint& read);
  void perform(const ConsumePlan::Poll& poll);
  void perform(Result<Batch> result);
  // Reads a key of the checkpoint's table. An error goes to the plan instead of `then`.
  void read_value(const Key& key, std::function<void(const std::optional<std::string>&)> then);

  const std::shared_ptr<IoThread> thread_;
  const uint64_t watch_id_;
  const Settings settings_;
  std::mutex mutex_;  // guards the members below
  ConsumePlan plan_;
  Callback<Batch> done_;  // of the pending next()
  // These two are constant while next() is pending.
  Duration wait_{0};
  client::Cancellation cancellation_;
};

}  // namespace cantle::api
