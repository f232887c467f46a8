// Watch: the decisions of `routegen watch`, as a pure state machine.
//
// The caller reads the cluster about once a second, passes it to step() and performs the effects. It reports no
// results: an effect that failed is emitted again. Watch stores only timers, so a restart delays decisions but never
// changes them.
//
// Invariants
//   * A server is marked dead only after it was seen down for `dead_timeout`, with no gap in the observations, and
//     never while more than half of the servers are down.
//   * A server that timed out receives nothing until it has been up for `hold_down`.
//   * Repair never waits for balancing, and no table starts balancing while another is being repaired.
//   * A server's fault redirects moves and leaders only once it has lasted for `settle`.
//   * A server whose disk stays full loses a tenth of its bytes at a time, until it has space again.
#pragma once

#include <map>
#include <memory>
#include <variant>

#include "lib/common/base/time.h"
#include "lib/control/route/goals.h"
#include "lib/control/route/recent_faults.h"

namespace cantle::route {

enum class Level : uint8_t {
  off,     // change nothing
  repair,  // replace the replicas of dead and draining servers
  steady,  // also balance, one table at a time, once the cluster has been quiet for `settle`
  lively,  // balance all tables at once, abandoning a transition when the servers change
};

struct WatchOptions {
  Level level = Level::steady;
  base::Duration dead_timeout = std::chrono::minutes(5);
  base::Duration hold_down = std::chrono::minutes(5);
  base::Duration settle = std::chrono::seconds(10);
  friend bool operator==(const WatchOptions&, const WatchOptions&) = default;
};

class Watch {
 public:
  static constexpr base::Duration kRetry = std::chrono::seconds(2);    // between commits to one table
  static constexpr base::Duration kGapMax = std::chrono::seconds(60);  // a longer gap restarts all timers
  static constexpr int kSettlePeriodsMax = 6;  // a table that keeps changing is balanced after this many

  struct Observed {
    base::Instant now;
    std::vector<Server> servers;  // partition servers, in a stable order
    std::vector<std::shared_ptr<const model::Metadata>> tables;
    std::optional<Sizes> sizes = {};                       // as last reported
    bool complete = true;                                  // false: the map of some table could not be read
    std::map<std::string, uint32_t> wanted_replicas = {};  // of tables that got fewer for lack of servers
  };

  struct MarkDead {  // set `dead` and `timed_out`
    model::ServerId server;
  };
  struct Revive {  // clear both
    model::ServerId server;
  };
  struct Enlist {  // clear `reserve`: the server has replaced a dead one
    model::ServerId server;
  };
  struct Commit {
    std::string table;
    model::ops::SetGoals goals;
    int64_t moves = 0;
    bool repair = false;
    model::ServerId relieves = {};  // the full server that the moves take replicas from
  };
  struct Warn {  // emitted once when the problem appears
    std::string text;
  };
  using Effects = std::vector<std::variant<MarkDead, Revive, Enlist, Commit, Warn>>;

  explicit Watch(WatchOptions options) : options_(options) {}
  Effects step(const Observed& seen);
  const WatchOptions& options() const { return options_; }

 private:
  struct Liveness {
    bool live;
    base::Instant since;
  };
  struct Fault {
    base::Instant relief_at;  // when replicas may next be moved off it
    bool warned = false;
  };
  struct TableState {
    model::TxnSeq txnseq;
    base::Instant changed, retry_at;
    std::optional<base::Instant> waiting_since;  // first change since the last balancing plan
    bool busy = false;                           // a move, split or merge is in progress
    bool degraded = false;                       // a dead or draining server holds a replica
    bool repair_checked = false, balance_checked = false;
    bool servers_changed = false;  // since the last balancing plan
    std::string problem;
  };

  void observe(const Observed& seen);
  void check_servers(const Observed& seen, Effects& effects);
  void add_replicas(const Observed& seen, const model::Metadata& map, Effects& effects);
  bool may_balance(const TableState& table) const;
  void replan(const Observed& seen, const model::Metadata& map, bool repair, Effects& effects);
  void relieve(const Observed& seen, const Maps& planned, const model::ServerId& server, Effects& effects);
  void commit(const model::Metadata& map, TablePlan plan, bool repair, const model::ServerId& relieves,
              Effects& effects);
  ClusterLoad& load(const Observed& seen);

  WatchOptions options_;
  base::Instant now_;
  std::vector<Server> servers_;
  std::map<model::ServerId, Liveness> liveness_;
  RecentFaults recent_faults_;
  std::map<model::ServerId, Fault> faults_;
  std::map<model::TableUuid, TableState> tables_;
  std::optional<Sizes> sizes_;
  std::optional<ClusterLoad> load_;  // computed at most once per step
  bool outage_ = false;
};

}  // namespace cantle::route
