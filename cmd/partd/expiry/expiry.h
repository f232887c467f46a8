// Expiry: the time by which records expire, and their deletion through the normal write path (lib/design/expiry.md).
//
// A read that finds expired records calls confirm() before it reports them absent. They are then deleted at the read's
// own consistency level, and no restart, failover or clock step can bring them back.
#pragma once

#include "cmd/partd/expiry/logic/expiry_floor.h"
#include "cmd/partd/health/logic/cluster_clock.h"
#include "cmd/partd/tables.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class Expiry {
 public:
  using Done = std::function<void(base::Status)>;
  using Rows = std::vector<model::RowVersion>;  // of one partition, with routing keys

  Expiry(io::Loop& loop, const proto::health::ClusterClock& clock, const Tables& tables, PushHost& push, Quorum& quorum)
      : loop_(loop), clock_(clock), tables_(tables), push_(push), quorum_(quorum) {}

  // The later of this server's clock and floor().
  base::WallMs now();
  // At least the expiry time of every record that has been deleted from a quorum replica here because it expired.
  base::WallMs floor() { return floor_.get(clock_time()); }
  // Another server treats the records that expire by `time` as absent, so this one does too.
  void raise_floor(base::WallMs time) { floor_.raise(time, clock_time()); }
  void follow_quorum_expiries(store::Engine& engine);
  bool has_expired(base::WallMs expires_ms) { return expires_ms != 0 && expires_ms <= now(); }

  // Deletes the rows that are still at these versions. `done` is never called from inside this call.
  // A `deleted` row is a push tombstone that some replicas lack; it is written again.
  // conflict (quorum tables): the others were deleted, but a row has been overwritten, perhaps before it expired.
  void remove(const std::string& table, model::Level level, const Rows& rows, Done done);
  // The same for a read. ok: report the rows absent; conflict: read again; any other error is for the client.
  void confirm(const std::string& table, model::Level level, const Rows& rows, Done done);

  // Each deleted record counts on one server: the leader, or the first serving replica of a push partition.
  uint64_t removed() const { return quorum_.expired() + push_removed_; }
  void count_push_expiries(store::Engine& engine, const model::ServerId& self);

 private:
  base::WallMs clock_time() const;

  io::Loop& loop_;
  const proto::health::ClusterClock& clock_;
  const Tables& tables_;
  PushHost& push_;
  Quorum& quorum_;
  proto::expiry::ExpiryFloor floor_;
  uint64_t push_removed_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
