// MoveRunner: runs all moves of one table on its first live metadata server. Each round reads the coordination
// service and commits what proto::next_move_batch() decides, in one transaction.
//
// A round starts after a commit, a new map, a notification from a leader or a new `observed` value. A slow timer
// covers lost watches. Two runners for one table are safe: the loser's transaction is refused.
//
// Threads: the loop's. Ownership: host and agent outlive it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cmd/mdserver/meta/logic/move_batch.h"
#include "cmd/mdserver/meta/table_agent.h"
#include "lib/common/coord/watch_set.h"
#include "lib/common/io/task.h"

namespace cantle::meta {

// A tool that drives its own move creates the task just after committing REPLACE.
constexpr base::Duration kTaskGrace = std::chrono::milliseconds(200);

class MoveRunner {
 public:
  MoveRunner(Host& host, TableAgent& agent) : host_(host), agent_(agent) {}

  // Call every kAgentTick. Notifications between two ticks share one round.
  void tick();
  // What the first `limit` moves were waiting for in the last round, by operation ID.
  std::map<std::string, std::string> waiting(size_t limit) const;

 private:
  io::Task<bool> run_round(proto::MapPtr map);  // true if it committed a change
  void skip_driven(proto::MoveView& view, const std::vector<std::string>& tasks);
  io::Task<> read_progress(proto::World& world);
  base::Instant now() { return host_.timers().now(); }

  Host& host_;
  TableAgent& agent_;
  proto::MoveView last_;          // of the last round that read everything
  model::TxnId seen_;             // the map of the last round
  bool pending_ = false;          // that map has moves or goals
  base::Instant round_deadline_;  // of the round in progress, or else in the past
  base::Instant next_round_, committed_at_;
  std::map<model::AttemptId, base::Instant> first_seen_;
  coord::WatchSet watches_{[this] { next_round_ = {}; }};
  io::Tasks round_;
};

}  // namespace cantle::meta
