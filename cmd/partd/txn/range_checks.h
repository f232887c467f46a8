// RangeChecks: evaluates the checks that a scanned range is unchanged, on the partitions that this server leads.
//
// A transaction takes effect at the instant when it holds all its locks, and checks its ranges after that. So a check
// is a linearizable read, which waits only for the write locks that it finds on arrival. Later locks and uncommitted
// writes take effect after the transaction. test/models/txn_ranges_test.cc lists the rules.
#pragma once

#include <memory>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/txn/participant.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd::txn {

class RangeChecks {
 public:
  RangeChecks(io::Loop& loop, store::Engine& engine, const QuorumRequests& quorum, Participant& participant)
      : loop_(loop), engine_(engine), quorum_(quorum), participant_(participant) {}

  // All of the job's operations are range checks.
  void run(const model::Metadata& map, Job job);

 private:
  struct Work;
  using WorkPtr = std::shared_ptr<Work>;
  base::Result<bool> is_verifiable(const Work& work) const;
  void step(const WorkPtr& work);
  bool waits_for_lock(const WorkPtr& work);
  void scanned(const WorkPtr& work, const base::Result<store::ScanRows>& page);

  io::Loop& loop_;
  store::Engine& engine_;
  QuorumRequests quorum_;
  Participant& participant_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::txn
