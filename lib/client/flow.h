// Flow: one request on its way: map, partition, server, answer, and again. Internal to lib/client.
//
// Invariants
//   * Exactly one of succeeded() and failed() is called, once, unless it goes on with find_map() or start_over().
// Ownership: kept alive by the callback it waits for; ends with the client.
#pragma once

#include <absl/container/inlined_vector.h>

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/cancellation.h"
#include "lib/client/client.h"
#include "lib/client/retry_scope.h"
#include "lib/client/transport/logic/key_order.h"
#include "lib/client/watch/start_gate.h"
#include "lib/common/model/default_levels.h"

namespace cantle::client {

// The server that leads the partition unless there has been a failover; may be empty.
model::ServerId likely_leader(const model::Partition& partition);

class Flow : public std::enable_shared_from_this<Flow> {
 public:
  virtual ~Flow() = default;
  void begin();

 protected:
  Flow(Client& client, std::string table, Purpose purpose, base::Duration timeout);

  // The partition that takes the request; null after the flow has dealt with it otherwise (and is over).
  virtual const model::Partition* locate(const model::Metadata& map) = 0;
  virtual uint64_t spread() const = 0;
  // Of a quorum table: only its leader answers.
  virtual bool needs_leader() const { return true; }
  // Of a quorum table: any replica may answer, however stale.
  virtual bool prefers_near() const { return false; }
  virtual bool large_reply() const { return false; }
  // False if the last request that was encoded changes nothing, whatever becomes of it.
  virtual bool has_effect() const { return true; }
  // It may name several tables and wait for locks, whichever method an attempt uses.
  virtual bool is_transaction() const { return false; }
  // False if the request cannot damage a Redis value, even when the server does not check it.
  virtual bool needs_redis_guard() const { return purpose_ != Purpose::read; }
  // Requests that share one of these stay in order.
  virtual KeyHashes key_hashes() const { return {spread()}; }
  // Of a write: the ranges that it may change. `partition` is the one that takes the request.
  virtual StartGate::Ranges written_ranges(const model::Partition& partition) const {
    return {{table_, partition.interval}};
  }
  virtual std::string_view method() const = 0;
  virtual std::string encode(model::TxnSeq txnseq, uint32_t deadline_ms) = 0;
  // malformed: cannot be read.
  virtual base::Status succeeded(std::string_view result) = 0;
  virtual void failed(const base::Error& error) = 0;
  // The last attempt may have taken effect. A retry or failed() follows.
  virtual void attempt_ended_unknown() {}
  // A reply suggests that a cached map is outdated.
  virtual void refresh_maps() { client_.refresh_in_background(table_); }

  // Returns a callback that keeps this flow alive, so `callback` may capture `this`.
  template <class F>
  auto keep_alive(F callback) {
    return [self = shared_from_this(), callback = std::move(callback)]<class... Args>(Args&&... args) {
      callback(std::forward<Args>(args)...);
    };
  }

  // The request reads a snapshot that only this server has.
  void read_snapshot_at(const model::ServerId& server);
  // Raises the time limit of later attempts.
  void extend_attempts(base::Duration limit);
  void give_up(const base::Error& last);
  // Of the last attempt's partition, in a quorum table: what this client was told of it, or of the one that it was
  // split from.
  std::optional<uint64_t> session_token() const;
  void saw_lsn(uint64_t lsn);
  // saw_lsn for a read that showed the state at the time of the attempt or later, if its level was linearizable.
  void read_at(uint64_t lsn);
  bool of_quorum() const { return of_quorum_; }  // the table of the last attempt
  // `requested`, or the default of the current attempt's table if that is unspecified. Level session becomes
  // linearizable after a transaction (lib/client/session_gaps.h).
  model::Level read_level(model::Level requested, model::Level push_default) const {
    const auto level =
        requested == model::Level::unspecified ? model::default_read_level(*map_, push_default) : requested;
    return level == model::Level::session && gap_ != 0 ? model::Level::linearizable : level;
  }
  void find_map();
  // For failed(): goes on with another kind of request, which the same server may accept.
  void start_over() {
    tried_.clear();
    find_map();
  }
  void attempt(const MapPtr& map);
  // For locate(): starts the attempt again once the client has a map of `table`.
  void wait_for_map(const std::string& table);

  Client& client_;
  const std::string table_;
  const Purpose purpose_;
  Attempts attempts_;
  const RetryScope::Check retry_check_ = RetryScope::current();

 private:
  bool has_send_window() const;
  bool may_retry() const;
  void map_failed(base::Error error);
  void wait_for_watches(const model::Partition& partition);
  void take_turn(const model::Partition& partition);
  void wait_for_turn(const model::Partition& partition);
  void route(const model::Partition& partition);
  std::optional<std::vector<model::ServerId>> rank_servers(const model::Partition& partition);
  void send(const model::ServerId& server, const MapPtr& map, size_t others);
  void attempt_timed_out(size_t request_bytes);
  void attempt_failed(const model::ServerId& server, const base::Error& error, size_t others);

  std::vector<model::PartitionId> current_partitions() const;
  void set_leader(const model::ServerId& server);
  void learn_leader(const model::ServerId& server, const base::Error& error);
  std::string place() const;  // of the last attempt, for people

  const Cancellation cancellation_ = Cancellation::current();
  base::Duration attempt_limit_ = client_.options_.attempt;
  unsigned timeouts_ = 0;
  uint64_t lane_ = 0;  // in the client's Throttle
  uint64_t last_watch_;  // the last one that was opened before this request
  std::unique_ptr<base::Error> last_error_;  // null unless the next attempt is a retry
  base::Instant begun_;                      // of the request, or of its current piece
  bool awaited_distances_ = false;
  model::ServerId snapshot_server_;
  model::TxnSeq at_least_, acted_on_;
  MapPtr map_;  // that the last attempt acted on, and the partition there
  model::Region region_;
  model::PartitionId partition_;
  uint64_t gap_ = 0;                         // of the partition when the last attempt was sent
  bool of_quorum_ = false, of_leader_ = false, replicated_ = false;
  std::set<model::ServerId> tried_;  // since the last delay
};

}  // namespace cantle::client
