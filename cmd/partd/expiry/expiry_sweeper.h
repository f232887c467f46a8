// ExpirySweeper: deletes the expired records that no request meets.
//
// In a quorum table the leader does this. In a push table every replica does, each with a longer delay than the one
// before it in the map, so that normally only the first finds any. All replicas share one paced queue of index pages.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/expiry/expiry.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class ExpirySweeper {
 public:
  ExpirySweeper(io::Loop& loop, store::Engine& engine, const Tables& tables, const Quorum& quorum, Expiry& expiry)
      : loop_(loop), engine_(engine), tables_(tables), quorum_(quorum), expiry_(expiry) {}

  void start(std::function<base::Duration()> page_pause);
  void stop();
  void report(model::StatusReply& reply) const;

 private:
  struct Job {
    model::PartitionId partition;
    std::string table;
    bool push = false;
    uint64_t delay_ms = 0;
    bool running = false;
    std::string from{};  // of the next page
  };
  // Only `jobs_` owns a job, so erasing it there cancels its pass.
  using JobRef = std::weak_ptr<Job>;

  // Null if this server may not delete the partition's records now.
  std::shared_ptr<Job> job_for(const model::PartitionId& partition) const;
  base::WallMs cutoff(const Job& job);
  void tick();
  void enqueue(JobRef job);
  void read_next();
  void page_read(base::Result<store::SweepPage> page);
  void remove_batch();
  void page_done(const JobRef& ref, const base::Status& status);

  io::Loop& loop_;
  store::Engine& engine_;
  const Tables& tables_;
  const Quorum& quorum_;
  Expiry& expiry_;
  std::function<base::Duration()> page_pause_;
  std::map<model::PartitionId, std::shared_ptr<Job>> jobs_;
  std::deque<JobRef> queue_;  // each job at most once; the first is being read
  // Small deletes of several partitions are written together, so that they share a journal sync.
  std::vector<std::pair<JobRef, Expiry::Rows>> batch_;
  io::Timer tick_timer_{loop_, [this] { tick(); }};
  io::Timer read_timer_{loop_, [this] { read_next(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
