// Reserver: decides when a transaction reserves what it reads, and renews and releases those reservations.
//
// Only progress depends on them. A transaction reserves after repeated conflicts, in a long run that writes or has
// conflicted, and in its first request if its keys are contended.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/txn/store.h"
#include "lib/client/txn/logic/contention.h"

namespace cantle::respgate {

class Reserver {
 public:
  explicit Reserver(Store& store) : store_(store) {}

  // Without this call, it reserves only after conflicts.
  void expect_writes(bool contended);
  // True: it was not reserving and now is, so the run should start again.
  bool expect_long_run();
  void conflict();
  uint64_t conflicts() const { return conflicts_; }
  bool permitted() const { return permitted_; }  // false once the servers have denied a reservation
  bool active() const { return permitted_ && contention_.reserves(); }
  // Whether the run has reserved keys, and is younger than the time for which it first reserved them.
  bool covers_run() const { return run_.until && store_.now() < *run_.until; }

  // As the Store's requests, with the reservation if there is one.
  base::Result<model::TxnReply> read(std::span<const KeyRead> keys);
  base::Result<model::ScanReply> scan(model::ScanRequest request);
  base::Result<model::TxnReply> commit(std::vector<model::TxnOp> ops, bool drain);

  void renew_if_due();  // may suspend
  void end_run();

 private:
  struct Run {
    // One key of each partition, since a request renews or ends a reservation on all the partitions that it names.
    std::map<model::PartitionId, std::string> held{};
    std::vector<model::TxnOp> ranges{};
    std::optional<base::Instant> until{};
    base::Instant renew_at{};
  };

  void activate();
  Store::Reserve for_read() const;
  bool lacks_writer_role(const base::Error& error);
  std::vector<model::TxnOp> held_keys() const;

  Store& store_;
  client::Contention contention_;
  Run run_;
  uint64_t conflicts_ = 0;
  bool permitted_ = true, writes_ = false, long_run_ = false;
};

}  // namespace cantle::respgate
