// Executor: starts the transactions of all connections.
//
// Writers of one key would abort each other, so they queue by the first key that they name. When a transaction ends,
// those that waited for it commit together as the next one. Readers never wait here.
#pragma once

#include <deque>
#include <map>

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {

constexpr size_t kUnitsPerTransaction = 256;

class Executor {
 public:
  // Finishes some leading units, possibly none, then calls `done`, possibly from inside the call. The units must live
  // until then.
  void submit(const Table& table, std::vector<Unit*> units, std::function<void()> done);

 private:
  struct Job {
    Table table;
    std::vector<Unit*> units;
    base::Instant deadline;
    std::function<void()> done;
  };
  // Jobs with different tokens cannot share a transaction.
  using Queues = std::map<std::pair<const client::Client*, std::string>, std::deque<Job>>;

  void run_next(Queues::iterator queue);

  Queues queues_;  // an entry exists while a transaction for its key is in progress
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace cantle::respgate
