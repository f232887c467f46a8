// ConsumePlan: decides what a consumer reads next, and which batch it offers to the application. It does no I/O.
//
// The application applies a batch in a transaction that replaces the checkpoint `Claim::expected` with `Claim::next`.
// It never reports the outcome, which it may not know. The plan reads the checkpoint instead:
//   * `next`: the batch is applied, and the watch continues.
//   * `expected`: the transaction has failed or is still in progress. The batch may be too large or too slow to commit,
//     so the watch restarts there with smaller batches. A single event, or an unclaimed batch, is offered again.
//   * anything else: another instance has moved it, and the watch restarts there.
//
// The checkpoint has a reserved key, which watches skip. Release 1.0 stored it under the application's key, and the
// plan moves such a checkpoint with an empty batch before it starts; see lib/design/watches.md.
//
// Invariants
//   * A batch has exactly the changes between the cursors of `expected` and `next`, except those of the key from which
//     the checkpoint was moved.
//   * Without changes, there is at most one write per kIdleSaveInterval, after one at the start.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "lib/api/cantle/types.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/time.h"

namespace cantle::api {

struct Batch {
  std::vector<Event> events{};
  bool needs_commit = false;  // even without events, to keep the checkpoint within the servers' retention
  bool synced = false;        // all changes from before the consumer's start are applied; never with needs_commit
};

// The reserved key of the checkpoint that the application names with `key`.
Key checkpoint_key(const Key& key);

// The most events in a batch. It shrinks after a failure, and grows again after some full batches are applied. A
// failure can cost a whole timeout, so each failed attempt to grow doubles the wait for the next.
class BatchSize {
 public:
  explicit BatchSize(size_t limit) : limit_(limit), size_(limit) {}
  size_t events() const { return size_; }
  void on_failed(size_t events);
  void on_applied(size_t events);

 private:
  static constexpr size_t kWaitMin = 4, kWaitMax = 1024;  // in batches

  size_t limit_, size_;
  size_t wait_ = kWaitMin, applied_ = 0;
  bool grown_ = false;
};

class ConsumePlan {
 public:
  static constexpr base::Duration kIdleSaveInterval = std::chrono::minutes(1);

  struct ReadCheckpoint {  // then call on_checkpoint() or on_read_error()
    base::Duration pause{};
  };
  struct Poll {  // then call on_changes() or on_watch_error()
    size_t batch_size = 0;
    std::optional<std::string> restart{};  // first open a new watch from this cursor, which may be empty
  };
  // A result ends the application's call. The error `expired` offers a claim that deletes the checkpoint.
  using Step = std::variant<ReadCheckpoint, Poll, Result<Batch>>;

  struct Claim {
    std::optional<std::string> expected, next;  // unset: the record does not exist
    std::optional<std::string> moved_from{};    // the application's key has this value, and becomes `next` too
  };

  ConsumePlan(std::string table, std::string prefix, Checkpoint checkpoint, size_t batch_size_max);

  Step on_next() const;
  // `old` is the value of the application's key. It is needed only if `stored` is unset.
  Step on_checkpoint(std::optional<std::string> stored, const std::optional<std::string>& old);
  Step on_read_error(const Error& error);
  Step on_changes(Changes changes, base::Instant now);
  Step on_watch_error(const Error& error);

  std::optional<Claim> claim();

 private:
  struct Offer {
    Result<Batch> batch;
    std::optional<std::string> next;
    std::optional<std::string> moved_from{};
    bool claimed = false;
  };

  Step restart_from(std::optional<std::string> stored);
  Step offer_move(const std::string& old, std::string_view cursor);
  Step refuse_checkpoint(std::string_view problem);
  std::string checkpoint_value(std::string_view cursor) const;
  bool is_old_checkpoint(const Event& event) const;

  const std::string table_, prefix_;
  const Checkpoint checkpoint_;
  std::optional<std::string> saved_;  // the watch has delivered nothing after it but `offer_`
  std::optional<Offer> offer_;
  BatchSize batch_size_;
  std::optional<base::Instant> idle_save_at_;
  base::Backoff backoff_{std::chrono::milliseconds(20), std::chrono::seconds(1)};
  bool watching_ = false;
  bool moved_ = false;  // the application's key has held the checkpoint, so its changes are not the application's
  bool watch_synced_ = false, ever_synced_ = false, reported_synced_ = false;
};

}  // namespace cantle::api
