// Store: the table as one transaction uses it. Each call returns when its request has finished.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cmd/respgate/sweep/logic/sweep_list.h"
#include "lib/client/retry_scope.h"
#include "lib/common/base/random.h"
#include "lib/common/base/time.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::respgate {

class LeaseHistory;
class PageCache;
class ValuePredictor;

struct KeyRead {
  std::string key{};
  bool whole = true;  // otherwise only the first bytes of the value
};

class Store {
 public:
  using Reserve = std::optional<model::Reservation>;

  virtual ~Store() = default;

  virtual const std::string& table() const = 0;
  virtual bool may_store_field_ttls() const { return true; }  // see model::has_redis_field_ttls()
  virtual const model::KeyMapping& mapping() const = 0;
  virtual model::PartitionId partition_of(const std::string& /*key*/) const { return {}; }
  virtual PageCache& page_cache() = 0;
  virtual ValuePredictor* predictor() { return nullptr; }  // null if predictions cannot be used
  virtual size_t staging_bytes() const = 0;                // a larger transaction writes its pages before its commit
  virtual void note_garbage(const Garbage&) {}
  virtual std::string site() const { return {}; }     // identifies the cluster, the table and its timeline
  virtual LeaseHistory* leases() { return nullptr; }  // null if there are no other gateways
  virtual base::Random& random() = 0;
  virtual base::WallMs wall_ms() = 0;
  virtual base::Instant now() = 0;

  // Requests fail after the transaction's deadline.
  virtual base::Result<model::TxnReply> transact(std::vector<model::TxnOp> ops, const Reserve& reservation) = 0;
  // `drain`: the table's max_bytes may be exceeded by a margin.
  virtual base::Result<model::TxnReply> commit(std::vector<model::TxnOp> ops, const Reserve& reservation,
                                               bool /*drain*/) {
    return transact(std::move(ops), reservation);
  }
  virtual void renew(const std::vector<model::TxnOp>& /*reads*/, const model::Reservation&) {}
  virtual base::Result<model::ScanReply> scan(model::ScanRequest request) = 0;
  // The next scan without stamps reads all its pages from one instant. Its requests may differ only in limit and
  // cursor.
  virtual void begin_instant_scan() {}
  virtual base::Status write(std::vector<model::BatchOp> ops) = 0;  // not atomic
  // The servers' clock minus the gateway's, or 0 if that is small. May ask the partition of `key`. Unless the answer is
  // `required`, it waits only briefly, and then returns the last known offset.
  virtual base::Result<int64_t> clock_offset_ms(const std::string& key, bool required) = 0;
  virtual void extend_deadline() = 0;   // to at least one timeout from now
  virtual void renew_deadline() = 0;    // likewise, for new work: the running time also starts again
  virtual void use_large_deadline() {}  // several timeouts from the start of the work
  // These ignore the deadline.
  virtual bool may_be_standby() = 0;                                                                 // asks the servers
  virtual void release(std::vector<model::TxnOp> reads, const model::Reservation& reservation) = 0;  // does not wait
  virtual std::vector<base::Status> probe(const std::vector<std::vector<std::string>>& key_sets) = 0;

  // Lets other transactions run if this one has used its time slice. Returns its total running time.
  virtual base::Result<base::Duration> pause() = 0;
  virtual base::Status sleep_for(base::Duration) { return base::ok(); }
  // Reports the run's memory. False: the gateway has too little, so the run must end and free it.
  virtual bool use_memory(size_t bytes) = 0;
  // Waits for the table's map if it is unknown, and for memory if use_memory() has refused it.
  virtual base::Status begin_run() = 0;

  client::RetryScope::Check retry_check;  // applies to its requests
};

}  // namespace cantle::respgate
