// Coordinator: the state machine of one attempt of a transaction, at the leader of its home partition.
//
//   with writes   [look_up]  prepare the other parts  decide at the home  (then resolve the locks)
//   with writes and range checks
//                 [look_up]  prepare all parts  check the ranges  decide at the home  (then resolve the locks)
//   large         [look_up]  prepare the home key  prepare the others  [check the ranges]  decide at the home
//   read-only     read all parts  [compare their positions, or else read them again and compare the stamps]
//   read-only, after kOptimisticReads conflicts
//                 prepare the other parts, with shared locks  read the home  (then release the locks)
//
// A read-only transaction has one expiry time: the latest that its parts have reported. If a part has found a record
// that expires by then, a last step has that part delete it. A get of the record is then absent, and a check fails.
//
// A read-only transaction checks its ranges after its keys. A queueing one (evaluate.h) with kPrepareHomeParts or more
// parts also prepares its home. Otherwise a later transaction could lock the home's keys and then have to yield.
//
// A large transaction locks its guards (is_guard()) last and unlocks them first, so that they are locked no longer than
// in a small one. If its home key is a guard, the decision checks it, and it is prepared only for range checks.
//
// The caller performs each Send and passes its result to replied(). Steps at the home (`at_home`) must run in the epoch
// in which the attempt began, and are never forwarded.
//
// Invariants
//   * The locks are released only if no decision can exist. After an unknown outcome they are left alone, and their
//     holders ask the home for the attempt's status.
//   * An attempt that ends in a retry has applied nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "lib/common/model/messages/txn_peer_messages.h"

namespace cantle::proto::txn {

constexpr uint32_t kOptimisticReads = 3;
constexpr size_t kPrepareHomeParts = 4;

enum class Step : uint8_t {
  look_up,
  prepare,
  commit,
  refuse,
  read,
  read_again,
  read_locked,
  prepare_home,
  check_ranges,
  expire
};
// prepare_home must not be a message either: a late duplicate would overwrite the decision's index row.
constexpr bool at_home(Step step) {
  return step == Step::look_up || step == Step::commit || step == Step::refuse || step == Step::read_locked ||
         step == Step::prepare_home;
}

struct Send {
  Step step = Step::read;
  size_t part = 0;
  bool holds_locks = false;
  int64_t cause = 0;                          // refuse: the encoded operation error, or 0 for a failed check
  std::optional<model::TxnPosition> since{};  // read_again: ask only whether the partition has changed
  base::WallMs expired_by = 0;                // expire: the transaction's expiry time
};

struct Next {
  std::vector<Send> sends{};
  std::vector<model::TxnKey> release{};  // abort these locks
  std::vector<model::TxnKey> resolve{};  // the decision that lists them is committed
  std::optional<base::Result<model::TxnReply>> answer{};
  bool retry = false;  // `answer` is the reason
};

// True if the operations on one key only check its value. Such a key may be the record of a client's lock, which the
// client must be able to renew while the transaction runs.
bool is_guard(std::span<const model::TxnOp> ops);

class Coordinator {
 public:
  struct Options {
    bool resent = false;         // the client may have sent it before
    uint32_t conflicts = 0;      // of earlier attempts
    bool may_queue = false;      // if it only writes
    bool partial = false;        // it has only gets, and skips the keys that change
    bool home_is_guard = false;  // of a large transaction
  };
  // `parts`: the indexes in `ops` for each partition, ascending. The first part is the home. Range checks are in
  // parts of their own, after all others.
  Coordinator(const std::vector<model::TxnOp>& ops, std::vector<std::vector<uint32_t>> parts, Options options);
  // A large transaction has up to three parts: its home key, all other keys, and its range checks.
  Coordinator(std::vector<model::TxnOpKind> kinds, size_t home_ops, size_t range_checks, Options options);

  Next start();
  // Before the first reply to a Step::read. See seen_positions.h.
  void set_seen(std::vector<model::TxnPosition> by_part) { seen_ = std::move(by_part); }
  Next replied(size_t part, base::Result<model::TxnPartReply> reply);
  bool queues() const { return queues_; }
  // Returns the parts that may be waiting in a queue, which the caller must tell to yield.
  std::vector<size_t> stop_queueing();

  const std::vector<uint32_t>& part(size_t index) const { return parts_[index]; }
  size_t part_count() const { return parts_.size(); }
  const std::vector<model::TxnKey>& locks() const { return locks_; }  // outside the home
  const std::vector<model::TxnKey>& home_locks() const { return home_locks_; }
  size_t read_bytes() const { return read_bytes_; }

 private:
  Next send(Step step, size_t first, size_t end, bool holds_locks);
  Next prepare_or_commit();
  Next prepare_large(size_t part, bool holds_locks);
  void note_failure(size_t part, const base::Result<model::TxnPartReply>& reply);
  void keep(size_t part, model::TxnPartReply reply);
  void compare_stamps(size_t part, const std::vector<model::Version>& stamps);
  bool needs_second_round() const;
  bool is_expired(const std::optional<base::WallMs>& expires_ms) const;
  Next expire_or_end();
  void drop_expired(size_t part, model::TxnPartReply again);
  Next round_ended();
  Next home_replied(const base::Result<model::TxnPartReply>& reply);
  Next end(base::Result<model::TxnReply> answer);
  std::vector<model::TxnKey> take_locks();
  base::Result<model::TxnReply> values();
  bool has_ranges() const { return key_parts_ < parts_.size(); }

  std::vector<model::TxnOpKind> kinds_;
  std::vector<std::vector<uint32_t>> parts_;
  Options options_;
  bool writes_ = false, queues_ = false, large_ = false;
  std::optional<size_t> prepares_next_;  // a part of a large transaction
  Step step_ = Step::read;
  size_t awaited_ = 0, key_parts_ = 0, read_bytes_ = 0;
  base::WallMs expired_by_ = 0;
  std::vector<model::TxnPartReply> replies_;  // by part
  std::vector<model::TxnPosition> seen_;
  std::vector<model::TxnKey> locks_, home_locks_;
  std::optional<base::Result<model::TxnReply>> failure_;  // caused by the data: a check, an increment, an append
  std::optional<base::Error> error_;                      // any other
};

}  // namespace cantle::proto::txn
