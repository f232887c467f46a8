// GroupCommit: merges pipelines of plain requests from many connections into few transactions, reads with reads and
// writes with writes. A transaction's cost depends mostly on the number of its partitions.
//
// Invariants
//   * A job's writes take effect at one instant. Its reads see one instant up to the first key that could not be read,
//     and all the remaining ones run again.
//   * A transaction that cannot proceed ends early, and each job then runs separately and gets its own errors. A write
//     with an unknown outcome never runs again.
//   * Nothing is merged until those jobs have finished, or while jobs time out. So an unavailable partition delays
//     other connections only once.
//   * Jobs that name a partition are merged only with others of that partition, so they commit without locks.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <tuple>
#include <vector>

#include "cmd/respgate/server/logic/group_queue.h"
#include "cmd/respgate/server/plain_request.h"
#include "lib/common/base/lifetime.h"

namespace cantle::respgate {

// Units that were submitted together.
struct UnitJob {
  Table table;
  std::vector<Unit*> units;
  base::Instant deadline;
  std::function<void()> done;
};

class GroupCommit {
 public:
  using RunSeparately = std::function<void(UnitJob)>;
  using OnWritten = std::function<void(const std::string& stored_key)>;

  // `on_written` must outlive it, and may be empty.
  GroupCommit(RunSeparately run, const OnWritten& on_written) : run_(std::move(run)), on_written_(on_written) {}

  // `requests` has one entry per unit. They are all reads or all writes.
  void submit(UnitJob job, std::vector<PlainRequest> requests, const model::PartitionId& partition = {});

 private:
  struct Member {
    UnitJob job;
    std::vector<PlainRequest> requests;
  };
  // A token's client, whether the jobs write, and their partition if they name one.
  using QueueId = std::tuple<const client::Client*, bool, model::PartitionId>;
  struct Queue {
    GroupQueue schedule;
    std::map<uint64_t, Member> waiting;
    bool deferred = false;
    std::optional<base::Instant> timer;
  };
  struct Group;

  void start_soon(client::Client& client, const QueueId& id);
  void start_groups(client::Client& client, const QueueId& id);
  void send(const std::shared_ptr<Group>& group);
  void end(const Group& group);
  void finish_writes(Group& group);
  void finish_reads(Group& group, std::vector<model::TxnValue>& values);
  void failed(Group& group, const base::Error& error);
  void run_separately(UnitJob job, bool may_be_stalled);
  bool paused(const Table& table) const;
  void pause(const Table& table);

  const RunSeparately run_;
  const OnWritten& on_written_;
  std::map<QueueId, Queue> queues_;  // those with jobs
  uint64_t last_job_ = 0;
  size_t stalled_ = 0;  // unfinished jobs of transactions that could not proceed
  base::Instant paused_until_{};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
