// Executor: starts the transactions of all connections.
//
// Writers of one key would abort each other. So a job that names a key of a writing transaction in progress waits for
// it, and the jobs that waited then commit together as one transaction. This affects only speed: the version checks
// keep every order correct. Readers never wait here, and a job never waits for a second transaction's keys.
#pragma once

#include <deque>
#include <map>

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/unit.h"
#include "lib/base/lifetime.h"

namespace cantle::respgate {

constexpr size_t kUnitsPerTransaction = 256;

class Executor {
 public:
  // Finishes some leading units, possibly none, then calls `done`, possibly from inside the call. The units must live
  // until then.
  void submit(const Table& table, std::vector<Unit*> units, std::function<void()> done);

  std::function<void(const std::string& stored_key)> on_written;  // called for each Redis key of a commit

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

  void run_next(const std::shared_ptr<Queue>& queue);

  std::map<Key, std::shared_ptr<Queue>> holders_;  // the keys of running jobs
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
