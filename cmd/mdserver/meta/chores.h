// Chores: what the first live metadata server of a table does besides answering (service.h).
//
//   * runs all moves, in batches (move_runner.h)
//   * gives a secondary table the layout of its distribution group (group_runner.h)
//   * drives splits and merges whose task nobody has held for kUndrivenFor (reshape.md, "Driver")
//   * SWEEP_ENDED once every server that held the parent has observed its end
//   * sets a redis_format of 2 or 3 to 4
//   * brings region nodes up to METADATA where TableConfig says `regions_behind`
//   * removes nodes of regions that ended or were aborted a day ago, or sooner beyond kEndedRegionsMax
//   * removes rings of the bell that everybody has heard
//   * removes TableConfig and all under it once every assigned server has observed that the table was dropped, or is
//   down or dead; such a server learns of the drop from /dropped/<uuid> when it returns
//
// Whoever does a chore twice, or two at a time, does no harm: each is conditional or repeats what is so already.
// Threads: the loop's. Ownership: the host outlives it.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "cmd/mdserver/meta/group_runner.h"
#include "cmd/mdserver/meta/move_runner.h"
#include "cmd/mdserver/meta/op_runner.h"
#include "cmd/mdserver/meta/table_agent.h"
#include "lib/common/io/task.h"

namespace cantle::meta {

constexpr base::Duration kUndrivenFor = std::chrono::seconds(5);
constexpr base::Duration kDriveEvery = std::chrono::seconds(1);
constexpr base::Duration kMaybeOurs = std::chrono::seconds(30);  // and the time for which a session can be cut off
constexpr base::Duration kSweepEndedEvery = std::chrono::seconds(3);
constexpr base::Duration kRemoveDroppedEvery = std::chrono::milliseconds(100);
constexpr base::Duration kRegionsEvery = std::chrono::minutes(10);
constexpr base::Duration kRegionsKept = std::chrono::hours(24);
constexpr size_t kEndedRegionsMax = 64;  // of one table; older ones are kept only for kRegionsKeptMin
constexpr base::Duration kRegionsKeptMin = std::chrono::seconds(15);
constexpr size_t kDrivenAtOnce = 64;  // operations of one table
constexpr size_t kRegionsRemovedAtOnce = 100;
constexpr base::Duration kRingsKept = std::chrono::minutes(1);
constexpr size_t kRingsRemovedAtOnce = 500;

class Chores {
 public:
  explicit Chores(Host& host) : host_(host) {}

  void tick(TableAgent& agent, TableAgent* group_primary = nullptr);
  void forget(const std::string& table) { tables_.erase(table); }
  // What is being driven for a table, and what it waits for.
  std::map<std::string, std::string> driving(const std::string& table) const;

 private:
  using MapPtr = std::shared_ptr<const model::Metadata>;
  struct Watched {  // an operation that is in METADATA
    proto::OpKind kind = proto::OpKind::split;
    base::Instant alone_since;  // since when no task was seen
    bool asking = false, alone = false;
    // Until then our session may have a task that nobody drives under: a runner ended, and its removal may be lost, or
    // its creation come later than everything that we have read since. That nobody else can drive meanwhile does not
    // depend on whether we are still a member, or have the current map.
    base::Instant maybe_ours_until;
    bool in_metadata = true;
    bool urgent = false;  // a quorum merge: its leaders pause writes at once, and abort it before kUndrivenFor
    std::unique_ptr<OpRunner> runner;
  };
  struct Table {
    TableAgent* agent = nullptr;  // while the table is in tables_: forget() comes before it dies
    std::map<model::AttemptId, Watched> operations;
    std::unique_ptr<MoveRunner> moves;
    std::unique_ptr<GroupRunner> group;  // only of a secondary, whose splits and merges no tool drives
    model::TxnId driven;                 // the map last searched for operations
    model::TxnId regions_checked;        // the map that last scheduled a sweep of the regions
    base::Instant next_drive, next_sweep, next_regions, next_rings, next_removal;
    bool sweeping = false, converting = false, reconciling = false, removing = false, listing = false, hearing = false;
    std::map<model::Region, base::Instant> unused_since;  // regions that METADATA does not know
    std::string heard;                                    // the last ring there was at the look before
    io::Tasks tasks;                                      // cancelled by forget()
  };

  void drive(TableAgent& agent, Table& table, const model::Metadata& map);
  void maybe_ours(Watched& op);
  void give_back(Table& table);
  io::Task<> look_for_task(Table& table, model::AttemptId attempt);
  // Runs `chore` unless `busy`, which is set until the chore ends. A later tick repeats one that fails.
  static void run_alone(Table& table, bool& busy, io::Task<> chore);
  io::Task<> sweep_ended(TableAgent& agent);
  // Unless `only_on` is none, the change fails if that map is no longer current.
  io::Task<> commit(TableAgent& agent, std::vector<model::Operation> ops, model::TxnId only_on);
  io::Task<> reconcile(TableAgent& agent, MapPtr current);
  io::Task<> sweep_regions(Table& table, MapPtr current);
  io::Task<> sweep_rings(Table& table);
  void remove_dropped(TableAgent& agent, Table& table, std::shared_ptr<const model::Metadata> map);
  io::Task<> remove_if_released(TableAgent& agent, MapPtr map);
  io::Task<bool> released(TableAgent& agent, const model::Metadata& map);
  io::Task<> remove_table(const std::string& distribution);
  // Removes what is under `path`, then `path`; children first.
  io::Task<> remove_tree(std::string path);
  io::Task<> remove_trees(std::vector<std::string> paths);
  base::Instant now() { return host_.timers().now(); }

  Host& host_;
  std::map<std::string, Table> tables_;
};

}  // namespace cantle::meta
