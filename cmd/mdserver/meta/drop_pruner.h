// DropPruner: removes the oldest records under /dropped. The first live metadata server runs it.
//
// Invariants
//   * A record is removed only if, in two consecutive rounds, every server was up and no partd had replicas or trash of
//     the table. Servers that missed the drop need the record, and so does zkctl table undrop.
//   * The value of /dropped is at least the timeline of every removed record, so a table that reuses a name still
//     starts a later timeline.
//
// Threads: the loop's. Ownership: the host outlives it.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "cmd/mdserver/meta/host.h"
#include "lib/common/io/task.h"

namespace cantle::meta {

constexpr size_t kDropRecordsKept = 64;  // besides those in use; for mirrors and backups that have not seen the drop
constexpr base::Duration kPruneDropsEvery = std::chrono::seconds(15);

class DropPruner {
 public:
  explicit DropPruner(Host& host) : host_(host) {}
  void tick();

 private:
  using Names = std::set<std::string>;  // of records, which are table UUIDs
  io::Task<> run_round();
  // Removes the tables that a partd still holds from `unused`. False unless every server is up and has answered.
  io::Task<bool> ask_servers(Names& unused);
  io::Task<> remove_oldest(std::vector<std::string> paths);

  Host& host_;
  base::Instant next_round_;
  bool running_ = false;
  Names unused_;  // as found by the previous round
  io::Tasks tasks_;
};

}  // namespace cantle::meta
