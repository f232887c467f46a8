// Holder: pauses this server's leaders for the marks that are being taken (cmd/partd/marks/logic/hold.h). A table takes
// part in one mark at a time.
#pragma once

#include <map>

#include "cmd/partd/kept_scans.h"
#include "cmd/partd/marks/logic/hold.h"
#include "cmd/partd/marks/logic/principal_turns.h"
#include "cmd/partd/tables.h"
#include "cmd/partd/txn/participant.h"

namespace cantle::partd::marks {

class Holder {
 public:
  using Done = std::function<void(base::Result<model::Mark>)>;

  struct Parts {
    io::Loop& loop;
    store::Engine& engine;
    const Tables& tables;
    QuorumRequests quorum;
    txn::Participant& transactions;
    KeptScans& scans;
  };
  explicit Holder(const Parts& parts)
      : loop_(parts.loop),
        engine_(parts.engine),
        tables_(parts.tables),
        quorum_(parts.quorum),
        transactions_(parts.transactions),
        scans_(parts.scans) {}

  // `done` may be called before this returns.
  void step(const model::MarkStepRequest& request, Done done, const std::string& principal = {});

 private:
  struct Attempt {
    proto::marks::Hold hold;
    model::MarkRequest request;
    std::vector<model::PartitionId> partitions;  // one per range of `hold`
    base::Instant began;
    Done waiting;
    std::string principal;
    std::optional<base::WallMs> expired_by{};  // from the release; a 1.0 coordinator sends none
  };
  void open(const model::MarkStepRequest& request, Done done, const std::string& principal);
  base::Status admit(const model::MarkRequest& request, const std::string& principal);
  std::optional<proto::marks::LeaderState> leader_state(const model::PartitionId& partition,
                                                        const model::Interval& keys) const;
  base::Status check_stuck_locks(const std::vector<model::PartitionId>& partitions,
                                 const std::vector<model::MarkRange>& ranges) const;
  base::Status check_large_locks(const std::vector<model::PartitionId>& partitions,
                                 const std::vector<model::MarkRange>& ranges);
  uint32_t needed_lapse_ms(const std::vector<model::PartitionId>& partitions) const;
  void raise_fence(const model::PartitionId& partition, const std::string& key, const Attempt& attempt);
  void pause(const Attempt& attempt, base::Instant quiet_until, bool hold);
  void check(uint64_t id);
  void check_all();
  base::Status keep_snapshots(uint64_t id, const Attempt& attempt, model::Mark& mark);
  void close(uint64_t id, base::Result<model::Mark> reply);

  io::Loop& loop_;
  store::Engine& engine_;
  const Tables& tables_;
  QuorumRequests quorum_;
  txn::Participant& transactions_;
  KeptScans& scans_;
  std::map<uint64_t, Attempt> attempts_;
  proto::marks::PauseBudget budget_;
  proto::marks::PrincipalTurns turns_;
  io::Timer timer_{loop_, [this] { check_all(); }};
};

}  // namespace cantle::partd::marks
