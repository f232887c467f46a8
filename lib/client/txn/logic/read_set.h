// The state of an optimistic transaction, for the client library and the Redis gateway. It does no I/O.
//
// A transaction is a series of runs. A run reads keys and ranges, and its commit checks that they are unchanged. After
// a conflict, the next run begins. ReadSet holds what the commit must check, so serializability depends on it.
// Reservations decides when reads make other writers wait, so only progress depends on it.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/txn/logic/contention.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::client {

constexpr std::chrono::milliseconds kReservationRenewal{model::kReservationDefaultMs / 2};

class Reservations {
 public:
  using Reserve = std::optional<model::Reservation>;
  // A request that ends the reservations of a run.
  struct Release {
    std::vector<model::TxnOp> reads{};
    Reserve reservation{};
  };

  explicit Reservations(const Contention& earlier = {}) : contention_(earlier) {}

  // When to reserve: after repeated conflicts, after one conflict of a long run, or after activate().
  void conflict(base::WallMs now, base::Random& random);
  void activate(base::WallMs now, base::Random& random);
  void expect_long_run() { long_run_ = true; }  // also selects the longest hold
  // The servers have denied a read. True: reserving needs the writer role, so it stops and the read can be repeated.
  bool deny() { return active() && std::exchange(permitted_, false); }

  bool permitted() const { return permitted_; }
  bool active() const { return permitted_ && contention_.reserves(); }
  bool long_run() const { return long_run_; }
  uint64_t conflicts() const { return conflicts_; }
  Contention contention() const;
  Reserve for_read(base::WallMs now) const { return active() ? contention().for_read(now) : std::nullopt; }
  Reserve for_commit(base::WallMs now) const { return contention_.for_commit(now); }

  // What the run has reserved. A request renews or ends a reservation on every partition that it names, so one read
  // of each partition is enough. A range without a partition is released, but not renewed.
  void hold_key(const model::PartitionId& partition, const std::string& table, const std::string& key);
  void hold_range(const std::optional<model::PartitionId>& partition, const model::TxnOp& check);
  bool holds_partitions() const { return !run_.held.empty(); }
  std::set<model::PartitionId> held_partitions() const;
  std::vector<model::TxnOp> held_reads() const;
  // A commit has ended the reservations of all ranges, and those of all partitions except `unnamed`.
  void committed(const std::set<model::PartitionId>& unnamed);
  Release end_run(base::WallMs now, base::Random& random);

  // How long they last. These times count from the run's first reservation.
  void granted(base::Instant now, const model::Reservation& reservation);
  bool was_granted() const { return run_.until.has_value(); }
  bool covers(base::Instant now) const { return run_.until && now < *run_.until; }  // ignores renewals
  bool renewal_due(base::Instant now) const { return run_.until && holds_partitions() && now >= run_.renew_at; }
  void renewed(base::Instant now) { run_.renew_at = now + kReservationRenewal; }

 private:
  struct Run {
    std::map<model::PartitionId, model::TxnOp> held{};
    std::vector<model::TxnOp> ranges{};
    std::optional<base::Instant> until{};
    base::Instant renew_at{};
  };

  Contention contention_;
  Run run_;
  uint64_t conflicts_ = 0;  // unlike Contention::conflicts, activate() does not change it
  bool permitted_ = true, long_run_ = false;
};

struct RecordedRead {
  std::unique_ptr<model::TxnValue> value{};  // may be null if the key is absent, which saves memory
  uint32_t used = 0;                         // its position in the order of first use, from 1

  const model::TxnValue& state() const;
};

// `Name` identifies a read, and `Read` may extend RecordedRead.
//
// Invariants
//   * The commit checks every range, and every key that the run has used.
//   * A key that was read but not used is not checked, so reading ahead causes no conflict.
template <class Name, class Read = RecordedRead>
struct ReadSet {
  // True the first time in a run.
  bool use(Read& read) {
    if (read.used != 0) return false;
    read.used = static_cast<uint32_t>(++used_keys);
    return true;
  }
  const model::TxnOp& add_range(const std::string& table, const std::optional<std::string>& stamp) {
    return ranges.emplace_back(model::TxnOp{.op = model::TxnOpKind::unchanged, .table = table, .stamp = stamp});
  }
  // Whether everything was read at one instant, so that a run without writes needs no checks. One request of gets is
  // consistent by itself, but a scan page is not.
  bool is_snapshot() const { return instants <= 1 && ranges.empty(); }
  // Calls visit(name, read) for each key that the commit must check.
  template <class Visit>
  void for_each_used(const Visit& visit) const {
    for (const auto& [name, read] : keys)
      if (read.used != 0) visit(name, read);
  }

  // Each of these ends a run.
  void clear() {
    keys.clear();
    instants = 0;
    keep_values();
  }
  void keep_values() {
    for (auto& entry : keys) entry.second.used = 0;
    ranges.clear();
    used_keys = 0;
  }

  std::map<Name, Read> keys;
  std::vector<model::TxnOp> ranges;  // a check for each page
  size_t instants = 0;               // the number of requests that the values came from
  size_t used_keys = 0;
};

// Checks that exceed one request can be sent in several, without locks. A version or stamp that is still current has
// been current since it was read. So if all were read before the first check, all held at that instant. Absence proves
// no such thing, because a key can be created and deleted again. Therefore send these gets first.
std::vector<model::TxnOp> gets_of_absent_keys(std::span<const model::TxnOp> checks);
// Gives those checks the stamps that the gets have returned. False: one of the keys is no longer absent.
bool stamp_absent_keys(std::span<model::TxnOp> checks, std::span<const model::TxnValue> states);

}  // namespace cantle::client
