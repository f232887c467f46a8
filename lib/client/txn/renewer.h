// Renewer: keeps the reservation of one run of a large transaction from lapsing, in the background.
//
// It stops after kLargeTxnTimeout or the transaction's timeout, whichever is longer, so a stuck caller cannot block
// writers forever. Failures are ignored, because only progress depends on a reservation.
//
// Ownership: create it with make_shared. Destroying it ends the renewals.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/txn/logic/contention.h"

namespace cantle::client {

class Renewer : public std::enable_shared_from_this<Renewer> {
 public:
  Renewer(Client& client, base::Duration timeout, const Contention& run);

  // Notes gets or range checks whose keys have been reserved.
  void add(const std::vector<model::TxnOp>& reads);
  // Call it before the commit, whose locks a renewal would wait for. The coordinator renews from then on.
  void stop() { until_ = {}; }
  void release();

 private:
  void renew_later();
  void send(const std::optional<model::Reservation>& reservation, const Done<model::TxnReply>& done);

  Client& client_;
  const base::Duration timeout_;
  const Contention run_;
  base::Instant until_;
  std::map<model::PartitionId, model::TxnOp> held_;  // a request acts on all the partitions that it names
  bool released_ = false;
};

}  // namespace cantle::client
