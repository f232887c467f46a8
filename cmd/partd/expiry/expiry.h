// Expiry: the time by which records expire, and their deletion through the normal write path (lib/design/expiry.md).
//
// A read that finds expired records calls confirm() before it reports them absent. They are then deleted at the read's
// own consistency level, and no restart, failover or clock step can bring them back.
#pragma once

#include "cmd/partd/tables.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class Expiry {
 public:
  using Done = std::function<void(base::Status)>;
  using Rows = std::vector<model::RowVersion>;  // of one partition, with routing keys

  Expiry(io::Loop& loop, const Links& /*unused*/, const Tables& tables, PushHost& push, Quorum& quorum)
      : loop_(loop), tables_(tables), push_(push), quorum_(quorum) {}

  base::WallMs now() const { return push_.safe_time(); }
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
  io::Loop& loop_;
  const Tables& tables_;
  PushHost& push_;
  Quorum& quorum_;
  uint64_t push_removed_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
