// GroupRunner: gives a secondary table the layout of its group's primary, by committing what route::next_group_step()
// decides. It runs on the secondary's first live metadata server, whose other chores carry out the operations.
//
// Two runners for one table are safe: every operation names what it expects, and a step that was based on an old map
// is corrected by a later one.
//
// Threads: the loop's. Ownership: host and agent outlive it.
#pragma once

#include "cmd/mdserver/meta/fetch_job.h"
#include "cmd/mdserver/meta/table_agent.h"

namespace cantle::meta {

// The primary of each secondary table, by the secondary's name.
std::map<std::string, std::string> group_primaries(const std::map<std::string, std::unique_ptr<TableAgent>>& tables);

class GroupRunner {
 public:
  GroupRunner(Host& host, TableAgent& agent) : host_(host), agent_(agent) {}
  GroupRunner(const GroupRunner&) = delete;
  GroupRunner& operator=(const GroupRunner&) = delete;

  void tick(TableAgent& primary);  // every kAgentTick

 private:
  enum class Stage : uint8_t { waiting, confirmed, fetched };

  void begin(TableAgent& primary);
  void fetch(const TableAgent& primary);
  void commit(const model::Metadata& primary, const model::Metadata& secondary);
  base::Instant now() { return host_.timers().now(); }

  Host& host_;
  TableAgent& agent_;
  std::shared_ptr<Stage> round_;                // null between rounds; late answers to an earlier round are dropped
  std::pair<model::TxnId, model::TxnId> seen_;  // the two maps when the last round began
  bool aligned_ = false;
  base::Instant began_;
  io::Tasks fetching_;
  proto::MapPtr fetched_;  // the primary's map, if this server does not store it
};

}  // namespace cantle::meta
