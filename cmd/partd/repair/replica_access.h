// ReplicaAccess: the I/O of repair. It reads and writes pages of local replicas, runs exchanges with peers, and answers
// their repair.read.
//
// Ownership: owns none of its parts. Callbacks not yet made when it is destroyed are never made.
// Threads: the loop's.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/links.h"
#include "cmd/partd/repair/logic/exchange.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

namespace repair = proto::repair;

struct RepairParts {
  io::Loop& loop;
  store::Engine& engine;
  store::Disk& disk;
  Links& links;
  std::function<std::shared_ptr<const model::Metadata>(const model::TableUuid&)> map;  // null: unknown table
  std::function<void(const model::Version&)> version_seen;  // of a push record that bypasses the journal
  std::function<base::WallMs()> version_limit;
  std::function<bool()> congested{};  // clients are waiting for this server
  // Makes the next backup of this table scan it. See `regions` in lib/design/coordination.md.
  std::function<void(const std::string& table, store::Done)> announce_change{};
};

struct PageSize {
  uint32_t records = 0;
  size_t bytes = 0;
};
constexpr PageSize kScrubPage{512, size_t{128} << 10}, kCheckPage{8192, size_t{1} << 20};

class ReplicaAccess {
 public:
  using PageRead = std::function<void(base::Result<repair::Page>)>;

  explicit ReplicaAccess(RepairParts parts);
  ~ReplicaAccess() { lifetime_.end(); }

  // stale_route: the map assigns no such replica to this server.
  base::Result<repair::Replica> find(const model::PartitionId& partition) const;
  // The lowest known damaged range that overlaps `range`.
  std::optional<model::Interval> first_gap(const model::PartitionId& partition, const model::Interval& range) const;
  // The epoch of the local quorum log at `lsn`; zero if unknown.
  model::Epoch epoch_at(const model::PartitionId& partition, model::Lsn lsn) const;
  // Reads a prefix of `range`: either intact rows or one gap.
  void read(const model::PartitionId& partition, const model::Interval& range, PageSize size, PageRead done);
  // Stores rows from peers. With `gap`, they replace that damaged range.
  // unavailable: a row may have been deleted since find() returned `replica`, and its tombstone erased.
  void write(const repair::Replica& replica, const std::optional<model::Interval>& gap, const repair::Rows& rows,
             store::Done done);
  // write(), for a repair that changes which records a read finds. Such a change is in no log, so for a quorum table it
  // is announced to incremental backups. unavailable: the coordination service did not take the announcement.
  void write_change(const repair::Replica& replica, const std::optional<model::Interval>& gap, repair::Rows rows,
                    store::Done done);
  // Runs the exchange to its end; `done` gets the bytes sent in both directions.
  void run(std::shared_ptr<repair::Exchange> exchange, std::function<void(uint64_t)> done);
  void after_tick(std::function<void()> fn);
  void serve_read(const rpc::Call& call, const rpc::Responder& responder);

  uint64_t bytes_sent() const { return bytes_sent_; }

 private:
  struct Running {
    std::shared_ptr<repair::Exchange> exchange;
    std::function<void(uint64_t)> done;
    uint64_t bytes = 0;
  };
  void tick(const std::shared_ptr<Running>& running);
  void step(const std::shared_ptr<Running>& running, repair::Input input);

  RepairParts parts_;
  std::vector<std::function<void()>> waiting_;
  io::Timer timer_;
  uint64_t bytes_sent_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
