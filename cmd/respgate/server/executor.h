// Executor: starts the transactions of all connections.
//
// Writers of one key would abort each other. So a job that names a key of a writing transaction in progress waits for
// it, and the jobs that waited then commit together as one transaction. This affects only speed: the version checks
// keep every order correct. A job never waits for a second transaction's keys.
//
// All ordered messages and keyspace events go through one record, which counts as a key of the jobs that write it.
//
// Other gateways are not part of this queue. After a conflict, the keys count as contended for a while. Their
// transactions then reserve them, so the gateways take turns.
//
// Readers never wait for a transaction. Those of one key that arrive in the same loop iteration share one.
//
// Plain requests bypass all this: a single one is sent directly, and a pipeline of them goes to GroupCommit.
//
// If pipelines are ordered by slot, a job of single-key commands is first divided into one job per partition.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <list>

#include "cmd/respgate/server/group_commit.h"
#include "cmd/respgate/server/logic/commit_delay.h"
#include "cmd/respgate/server/pipeline_parts.h"
#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/transaction.h"
#include "cmd/respgate/server/unit.h"
#include "cmd/respgate/txn/cluster_store.h"
#include "lib/common/base/lifetime.h"

namespace cantle::respgate {

constexpr size_t kUnitsPerTransaction = 256;

class Executor {
 public:
  // Finishes some units, possibly none, then calls `done`, possibly from inside the call. The units must live
  // until then.
  void submit(const Table& table, std::vector<Unit*> units, std::function<void()> done);

  std::function<void(const std::string& stored_key)> on_written;  // called for each Redis key of a commit
  TxnResources resources;
  bool order_by_slot = false;
  std::string event_classes;  // see enabled_event_classes()

 private:
  // The hash of a key. Jobs with different tokens cannot share a transaction.
  using Key = std::pair<const client::Client*, size_t>;
  struct Writer {
    UnitJob job;
    absl::InlinedVector<Key, 2> keys{};  // named by commands that may write
    bool extended = false;               // its deadline, after a large transaction
  };
  struct Queue {
    std::list<Writer> running, waiting;
    TxnTraits traits;  // of the running jobs
    CommitDelay delay;
  };
  struct ReadBatch {
    UnitJob job;
    std::vector<std::function<void()>> others_done{};
  };

  void submit_parts(const UnitJob& job, std::vector<PipelinePart> parts);
  // `partition` is set for a part of a divided job.
  void submit_in_order(UnitJob job, const model::PartitionId& partition = {});
  static Key key_of(const Table& table, std::string_view key);
  std::optional<PlainRequest> unqueued_request(const Table& table, const Unit& unit) const;
  std::vector<PlainRequest> mergeable_requests(const UnitJob& job) const;
  void send_plain(UnitJob job, PlainRequest request);
  void batch_read(UnitJob job);
  void start_reads();
  void queue_or_start(UnitJob job);
  void run_next(const std::shared_ptr<Queue>& queue);
  void finish(const std::shared_ptr<Queue>& queue);
  bool is_contended(const Queue& queue, base::Instant now) const;
  void learn(Queue& queue, base::Instant now);
  void start(UnitJob job, TxnTraits* traits = nullptr);

  absl::flat_hash_map<Key, std::shared_ptr<Queue>> holders_;  // the keys of running jobs
  absl::flat_hash_map<Key, base::Instant> contended_until_;
  std::vector<ReadBatch> reads_;                 // not yet started
  absl::flat_hash_map<Key, size_t> open_reads_;  // indexes in reads_
  GroupCommit groups_{[this](UnitJob job) { queue_or_start(std::move(job)); }, on_written};
  size_t running_parts_ = 0;
  Fibers fibers_ = Fibers();
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
