// Sweeper: periodically lists the table's pages and owners, and runs sweep_tree() for each tree.
//
// It starts once a client has written. Each pass opens a session with the gateway's own credentials or, if the servers
// have refused those, with the token of the latest writer. A lock record with a TTL keeps other gateways from repeating
// the work; safety does not depend on it. An early pass ignores the lock.
//
// With `full_interval`, a pass lists only the ranges of its SweepList and, if it gets the lock, the next part of the
// table. Any subset of a tree's records is safe to sweep.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "cmd/respgate/sweep/logic/sweep_list.h"
#include "lib/common/io/timer.h"
#include "lib/gateway/sessions.h"

namespace cantle::metrics {
class Scrape;
}

namespace cantle::respgate {

struct SweepOptions {
  std::string table{};
  base::Duration timeout{};                // of each request
  base::Duration interval{};               // 0: never sweep
  size_t listed_max = 100'000;             // records to list before their trees are swept
  base::Duration full_interval{};          // 0: every pass lists the whole table
  std::optional<std::string> own_token{};  // none: always use a writer's token
};

class Sweeper {
 public:
  Sweeper(io::Loop& loop, gateway::Discovery discovery, SweepOptions options);
  ~Sweeper();

  // The servers have accepted this token for a write.
  void offer(std::string_view token) {
    if (token_ != token) token_ = token;
  }
  void note(const Garbage& garbage);
  // Requests an early pass. It is rate-limited, and starts after any pass that is running.
  void hurry();
  void collect(metrics::Scrape& scrape) const;

 private:
  class Pass;
  struct Counts {
    uint64_t passes = 0, errors = 0, deleted = 0;
  };

  void schedule();
  void start_pass();
  void end_pass(const base::Status& status);

  io::Loop& loop_;
  const gateway::Discovery discovery_;
  const SweepOptions options_;
  std::optional<std::string> token_;
  Counts counts_;
  SweepList list_;
  base::Instant regular_at_{}, early_at_{};  // when the next pass may start
  base::WallMs searched_until_ = 0;          // the parts of the table that were due before this time have been listed
  bool hurried_ = false, early_pass_ = false, borrows_token_ = !options_.own_token;
  io::Timer timer_;
  std::unique_ptr<Pass> pass_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
