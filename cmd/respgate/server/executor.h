// Executor: starts the transactions of all connections.
//
// Writers of one key would abort each other. So a job that names a key of a writing transaction in progress waits for
// it, and the jobs that waited then commit together as one transaction. This affects only speed: the version checks
// keep every order correct. A job never waits for a second transaction's keys.
//
// Readers never wait for a transaction. Those of one key that arrive in the same loop iteration share one.
#pragma once

#include <deque>
#include <map>

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/unit.h"
#include "cmd/respgate/txn/cluster_store.h"
#include "lib/base/lifetime.h"

namespace cantle::respgate {

constexpr size_t kUnitsPerTransaction = 256;

class Executor {
 public:
  // Finishes some units, possibly none, then calls `done`, possibly from inside the call. The units must live
  // until then.
  void submit(const Table& table, std::vector<Unit*> units, std::function<void()> done);

  std::function<void(const std::string& stored_key)> on_written;  // called for each Redis key of a commit
  TxnResources resources;

 private:
  // Jobs with different tokens cannot share a transaction.
  using Key = std::pair<const client::Client*, std::string>;
  struct Job {
    Table table;
    std::vector<Unit*> units;
    std::vector<Key> keys;  // named by commands that may write
    base::Instant deadline;
    std::function<void()> done;
  };
  struct Queue {
    std::vector<Job> running;
    std::deque<Job> waiting;
  };
  struct ReadBatch {
    std::vector<Job> jobs;
    std::vector<Unit*> units;
  };

  void batch_read(Job job);
  void run_next(const std::shared_ptr<Queue>& queue);
  void start(const Table& table, const std::vector<Unit*>& units, base::Instant deadline,
             const std::function<void()>& done);

  std::map<Key, std::shared_ptr<Queue>> holders_;  // the keys of running jobs
  std::vector<std::shared_ptr<ReadBatch>> reads_;  // not yet started
  std::map<Key, std::shared_ptr<ReadBatch>> open_reads_;
  Fibers fibers_ = Fibers();
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
