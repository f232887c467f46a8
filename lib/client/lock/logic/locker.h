// Locker: the decisions of one client that acquires, renews and releases a lock.
//
// Use
//   Call acquire() once, and later release() once. After every call of a method, perform take_effects().
//
// Exclusion rests on the lock's record alone: its value is unique to the holder, and every write is conditional. The
// WaitQueue decides only the order, so a client goes on without the queue if it cannot read or write it.
//
// A client first tries to create the record, and joins the queue if that fails. A holder that finds a waiter does not
// delete the record but replaces it with a reservation, so that a newcomer cannot overtake. The waiter sees that
// through its watch and claims the record with its own write, because it must know when the TTL began. If the lock
// stays free, each waiter claims it once the grace periods of the earlier ones have passed.
//
// Each handover is reported to every watch. So a waiter far back in a fast queue polls until it is near the front.
// One that finds the queue full never watches, and polls less and less often.
//
// Invariant: the lock counts as held for two thirds of the TTL from the time at which the last successful write was
// sent. The rest allows for clock differences and for the holder to stop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lib/client/lock/logic/wait_queue.h"
#include "lib/common/base/random.h"
#include "lib/common/base/result.h"

namespace cantle::proto::lock {

constexpr base::Duration kTtlMin = std::chrono::seconds(1), kTtlMax = std::chrono::hours(24);
constexpr size_t kOwnerMax = 256;

struct Options {
  base::Duration ttl = std::chrono::seconds(15);
  std::optional<base::Duration> wait{};               // for another holder; absent: without limit
  base::Duration timeout = std::chrono::seconds(10);  // acquire and release fail after this long without an answer
  std::string owner{};
  bool election = false;  // store the token in the record, which takes one more write if the lock is free
};

enum class Target : uint8_t { lock, queue };

// With `expect`, a compare-and-swap. Otherwise an append of `value` or, without one, a linearizable read.
struct Request {
  Target target = Target::lock;
  base::Duration timeout{};
  std::optional<model::Expect> expect{};
  std::optional<std::string> value{};  // unset in a compare-and-swap: delete the record
  base::Duration ttl{};
  uint64_t number = 0;  // for on_reply()
};

// The record after the request. Unset: there is none, or the request was an append.
using Reply = base::Result<std::optional<Record>>;

struct Effects {
  std::vector<Request> requests;
  std::optional<base::Instant> wake_at;                  // call on_timer(); replaces the earlier time
  bool watch = false;                                    // whether a watch of the lock's record should be open
  std::optional<base::Result<model::Version>> acquired;  // the fencing token
  std::optional<base::Error> lost;
  std::optional<base::Status> released;
};

class Locker {
 public:
  // `id` is random.
  Locker(uint64_t id, Options options);

  void acquire(base::Instant now);
  // Also cancels a pending acquire().
  void release(base::Instant now);
  void on_reply(uint64_t number, const Reply& reply, base::Instant now);
  void on_timer(base::Instant now);
  // The watch has started, or has failed and is closed.
  void on_watch(bool running, base::Instant now);
  void on_change(const std::optional<Record>& record, base::Instant now);
  Effects take_effects();

  const std::string& value() const { return value_; }
  base::Instant held_until() const { return held_until_; }  // in the past unless the lock is held
  bool active() const { return state_ == State::waiting || state_ == State::held; }

 private:
  enum class State : uint8_t { waiting, held, ended, releasing };
  using Handler = void (Locker::*)(const Reply&);
  static constexpr base::Instant kNever{base::Duration::max()};

  // Sends a request, and ignores the reply to the previous one.
  void send(Request request, Handler handler);
  base::Duration queue_timeout() const;
  void update_queue(const Reply& reply);
  void choose_watch_or_poll(size_t position);

  void refresh();
  void on_queue_read(const Reply& reply);
  void on_queue_written(const Reply& reply);
  void on_position_read(const Reply& reply);
  void read_lock();
  void on_lock_read(const Reply& reply);
  base::Instant note_free(const std::optional<Record>& reservation);
  void claim(const std::optional<Record>& reservation);
  void on_reserved(const Reply& reply);
  void write_claim(model::Expect expect);
  void on_claimed(const Reply& reply);
  void on_claim_failed(const base::Error& error);
  void keep_waiting(const base::Error& why);
  bool wait_is_over() const;
  base::Duration jitter(base::Duration most);

  void extend();
  void on_renewed(const Reply& reply);
  void end(const base::Error& why);

  void begin_release();
  void on_release_read(const Reply& reply);
  void continue_release();
  void on_vacated(const Reply& reply);
  void on_left(const Reply& reply);

  const Options options_;
  base::SeededRandom random_;
  Waiter own_;
  WaitQueue queue_;
  std::string value_;
  State state_ = State::waiting;
  Effects effects_;
  base::Instant now_{};

  uint64_t last_request_ = 0;
  Handler handler_ = nullptr;  // of the request in flight
  base::Instant sent_{};
  base::Instant next_ = kNever;  // of the next refresh or renewal

  base::Instant begun_{}, heartbeat_at_{};
  base::Instant recheck_at_ = kNever;  // an earlier refresh, which a new holder makes unnecessary
  std::optional<base::Instant> failing_since_, free_since_;
  model::Version reservation_;  // the last one seen
  uint64_t polls_ = 0, full_polls_ = 0, handovers_ = 0, queue_conflicts_ = 0;
  bool maybe_written_ = false, written_before_ = false, maybe_queued_ = false;
  bool watch_wanted_ = false, watching_ = false;
  std::optional<base::Duration> far_poll_;  // the pause of a waiter that polls instead of watching
  size_t position_ = 0;                     // in the queue, at position_at_
  std::optional<base::Instant> position_at_;
  base::Duration write_time_{};  // of the last write to the queue

  model::Version token_;
  std::optional<base::Instant> acquired_at_;
  base::Instant held_until_{}, release_by_{}, leave_by_{};
  base::Status outcome_ = base::fail(base::Code::condition_failed, "the lock is not held");  // of release()
};

}  // namespace cantle::proto::lock
