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
#include <memory>
#include <set>
#include <string>

#include "cmd/mdserver/meta/host.h"
#include "lib/common/base/lifetime.h"

namespace cantle::meta {

constexpr size_t kDropRecordsKept = 64;  // besides those in use; for mirrors and backups that have not seen the drop
constexpr base::Duration kPruneDropsEvery = std::chrono::seconds(15);

class DropPruner {
 public:
  explicit DropPruner(Host& host) : host_(host) {}
  void tick();

 private:
  struct Round;
  using RoundPtr = std::shared_ptr<Round>;
  void ask_servers(const RoundPtr& round);
  void read_records(const RoundPtr& round);
  void remove_oldest(Round& round, const coord::Node& directory);

  Host& host_;
  base::Instant next_round_;
  std::weak_ptr<Round> running_;  // a round that fails ends with its last callback
  std::set<std::string> unused_;  // as found by the previous round
  base::Lifetime lifetime_;
};

}  // namespace cantle::meta
