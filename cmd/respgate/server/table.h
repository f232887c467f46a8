// Table: the served table, as accessed with one token. It keeps that token's session open.
//
// Callbacks are never called from inside the call.
#pragma once

#include <memory>

#include "cmd/respgate/data/view.h"
#include "cmd/respgate/txn/errors.h"
#include "lib/gateway/sessions.h"

namespace cantle::client {
class TableSnapshot;
}

namespace cantle::respgate {

base::Status check_redis_table(const model::Metadata& map);

class Table {
 public:
  Table(gateway::Session& session, std::string name, base::Duration timeout)
      : session_(session), lease_(session.lease()), name_(std::move(name)), timeout_(timeout) {}

  // Checks that the servers accept the token, and that this is a Redis table. In any other, the servers would let other
  // clients damage the encoded values.
  void verify(client::Done<base::Nothing> done) const;
  // The second check alone, by the cached map if there is one. The table may have been replaced since verify().
  base::Status check_cached_map() const;
  // Reads the keys at one instant, linearizably.
  void read(std::vector<std::string> keys, const client::TxnOptions& options, client::Done<Snapshot> done) const;
  // The same without values.
  void read_versions(std::vector<std::string> keys, const client::TxnOptions& options,
                     client::Done<Snapshot> done) const;
  // The same with stamps. The stamp of an absent key delays tombstone collection.
  void read_stamps(std::vector<std::string> keys, const client::TxnOptions& options, client::Done<Snapshot> done) const;
  // As Client::txn(), but a single get or put takes the faster plain request.
  void transact(std::vector<model::TxnOp> ops, const client::TxnOptions& options,
                client::Done<model::TxnReply> done) const;

  client::Client& client() const { return session_.client(); }
  // Null outside a gateway, where a process has only one token.
  gateway::TableRights* rights() const { return session_.rights(); }
  const std::string& principal() const;  // empty if unknown, and without roles
  const std::string& name() const { return name_; }
  base::Duration timeout() const { return timeout_; }
  Table with_timeout(base::Duration limit) const { return {session_, name_, limit}; }
  // If set, ClusterStore reads it instead of the current records; see DUMPSNAPSHOT.
  const std::shared_ptr<client::TableSnapshot>& snapshot() const { return snapshot_; }
  Table with_snapshot(std::shared_ptr<client::TableSnapshot> taken) const {
    auto table = *this;
    table.snapshot_ = std::move(taken);
    return table;
  }

 private:
  void read_each(model::TxnOp get, std::vector<std::string> keys, const client::TxnOptions& options,
                 client::Done<Snapshot> done) const;

  gateway::Session& session_;
  gateway::Session::Lease lease_;
  std::string name_;
  base::Duration timeout_;
  std::shared_ptr<client::TableSnapshot> snapshot_;
};

}  // namespace cantle::respgate
