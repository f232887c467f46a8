#include "lib/client/lock/logic/locker.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/backoff.h"
#include "lib/common/base/printable.h"

namespace cantle::proto::lock {

using base::Code;

namespace {

constexpr base::Duration kLockRetryPause = std::chrono::milliseconds(20);
constexpr base::Backoff kLockPolls(kLockRetryPause, std::chrono::milliseconds(500));
// A full queue has enough waiters to keep the lock busy between two of these polls.
constexpr base::Backoff kFullQueuePolls(std::chrono::milliseconds(500), kWaiterLifetime / 5);
constexpr base::Backoff kQueueRetries(std::chrono::milliseconds(1), std::chrono::milliseconds(200));
constexpr base::Duration kQueueRequestTimeout = std::chrono::seconds(2);
// Reading the queue would slow down a short hold of an uncontended lock, so only one in kShortHoldsPerRead does that.
// It is enough to keep a loop of such holds from starving a waiter.
constexpr base::Duration kShortHold = std::chrono::milliseconds(10);
constexpr uint64_t kShortHoldsPerRead = 16;
// If a reservation lasts this long, its waiter may have left.
constexpr base::Duration kReservationRecheck = std::chrono::milliseconds(50);
constexpr size_t kWatchingWaiters = 16;  // these watch even in a fast queue
constexpr int kHandoversPerPollMin = 4;  // in a slower queue, a watch costs less than polls

bool ends_lock(Code code) {
  return code == Code::invalid || code == Code::too_large || code == Code::denied || code == Code::no_such_table;
}

bool condition_failed(const Reply& reply) { return !reply && reply.error().code == Code::condition_failed; }

model::Expect expect_lock_value(const std::string& value) { return {.version = {}, .value = value, .absent = false}; }

model::Expect expect_lock_record(const std::optional<Record>& record) {
  return {.version = record ? std::optional(record->version) : std::nullopt, .value = {}, .absent = !record};
}

base::Error not_renewed() { return {Code::unavailable, "the lock could not be renewed in time"}; }

}  // namespace

Locker::Locker(uint64_t id, Options options)
    : options_(std::move(options)),
      random_(id),
      own_{.id = id, .lifetime = std::min(options_.ttl, kWaiterLifetime)},
      queue_(id),
      value_(holder_value(options_.owner, id)) {}

// --- inputs ---

void Locker::acquire(base::Instant now) {
  now_ = begun_ = now;
  if (options_.ttl < kTtlMin || options_.ttl > kTtlMax)
    return end({Code::invalid, "the TTL of a lock must be between 1s and 24h"});
  if (options_.owner.size() > kOwnerMax)
    return end({Code::invalid, std::string(options_.election ? "the value of a candidate" : "the owner of a lock") +
                                   " is limited to " + std::to_string(kOwnerMax) + " bytes"});
  claim(std::nullopt);
}

void Locker::on_reply(uint64_t number, const Reply& reply, base::Instant now) {
  now_ = now;
  if (number == last_request_ && handler_ != nullptr) (this->*std::exchange(handler_, nullptr))(reply);
}

void Locker::on_timer(base::Instant now) {
  now_ = now;
  if (state_ == State::held && now >= held_until_) return end(not_renewed());
  if (handler_ != nullptr) return;
  if (state_ == State::waiting && now >= std::min(next_, recheck_at_)) refresh();
  if (state_ == State::held && now >= next_)
    send({Target::lock, held_until_ - now, expect_lock_value(value_), value_, options_.ttl}, &Locker::on_renewed);
}

void Locker::on_watch(bool running, base::Instant now) {
  now_ = recheck_at_ = now;
  watching_ = watch_wanted_ = running;
}

// A change may be older than the last read. A claim that relies on it then fails, and the client reads again.
void Locker::on_change(const std::optional<Record>& record, base::Instant now) {
  now_ = now;
  if (state_ != State::waiting || handler_ == &Locker::on_claimed || handler_ == &Locker::on_reserved) return;
  if (record && !is_reservation(record->value)) {
    free_since_.reset();
    recheck_at_ = kNever;
    return;
  }
  note_free(record);
  if (position_ > kWatchingWaiters && ++handovers_ % kHandoversPerPollMin == 0) next_ = now;  // it may be time to poll
  const bool first = queue_.joined() && queue_.grace_ahead() == base::Duration::zero();
  if (record ? record->value == reservation_value(own_.id) : first) return claim(record);
  recheck_at_ = std::min(recheck_at_, record ? now + kReservationRecheck : now);
}

Effects Locker::take_effects() {
  const bool idle = handler_ == nullptr;
  if (state_ == State::waiting && idle) effects_.wake_at = std::min(next_, recheck_at_);
  if (state_ == State::held) effects_.wake_at = idle ? std::min(next_, held_until_) : held_until_;
  effects_.watch = state_ == State::waiting && watch_wanted_ && !far_poll_;
  return std::exchange(effects_, {});
}

void Locker::send(Request request, Handler handler) {
  request.number = ++last_request_;
  request.timeout = std::max<base::Duration>(request.timeout, std::chrono::milliseconds(1));
  effects_.requests.push_back(std::move(request));
  handler_ = handler;
  sent_ = now_;
}

// In a hash table the queue may be in another partition, whose failure must not hold up the lock.
base::Duration Locker::queue_timeout() const {
  return std::min(kQueueRequestTimeout, (state_ == State::releasing ? release_by_ - now_ : options_.timeout) / 3);
}

void Locker::update_queue(const Reply& reply) { queue_.update(reply.value_or(std::nullopt), sent_, now_); }

// --- waiting: read the queue, join it or send a heartbeat, and read the lock ---

void Locker::refresh() {
  next_ = recheck_at_ = kNever;
  send({Target::queue, queue_timeout()}, &Locker::on_queue_read);
}

void Locker::on_queue_read(const Reply& reply) {
  update_queue(reply);
  auto entry = own_;
  entry.lifetime = std::max(own_.lifetime, queue_.lifetime_needed(write_time_));
  const bool due = !queue_.joined() || now_ - heartbeat_at_ >= std::min(entry.lifetime, queue_.own_lifetime()) / 10;
  if (!reply || !due || wait_is_over()) return read_lock();
  entry.heartbeat = ++own_.heartbeat;
  Request request{Target::queue, queue_timeout(), std::nullopt, queue_.entry_to_append(entry), kWaiterLifetime};
  if (!request.value) {
    request.expect = queue_.unchanged();
    request.value = queue_.value_with(entry);
  }
  if (!request.value) return read_lock();
  maybe_queued_ = true;
  send(std::move(request), &Locker::on_queue_written);
}

void Locker::on_queue_written(const Reply& reply) {
  if (state_ == State::releasing) return begin_release();
  if (reply) {
    heartbeat_at_ = sent_;
    write_time_ = now_ - sent_;
    queue_conflicts_ = 0;
    if (!*reply) return send({Target::queue, queue_timeout()}, &Locker::on_position_read);
    watch_wanted_ = true;
    queue_.update(*reply, {}, now_);
  } else if (condition_failed(reply)) {
    next_ = now_ + jitter(kQueueRetries.after(queue_conflicts_++));
  }
  read_lock();
}

void Locker::on_position_read(const Reply& reply) {
  update_queue(reply);
  watch_wanted_ = !queue_.is_full_of_others();
  read_lock();
}

// Polls again before half of the waiters ahead can have left; each takes two writes. The pause also stays well within
// the grace period, so that this waiter keeps its turn if the estimate is wrong.
void Locker::choose_watch_or_poll(size_t position) {
  const auto served = static_cast<int64_t>(std::exchange(position_, position) - position);
  const auto since = std::exchange(position_at_, queue_.joined() ? std::optional(now_) : std::nullopt);
  far_poll_.reset();
  if (queue_.is_full_of_others()) {
    far_poll_ = kFullQueuePolls.after(full_polls_++);
    watching_ = false;
    return;
  }
  if (position <= kWatchingWaiters || (since && served <= 0)) return;
  const auto handover = since ? (now_ - *since) / served : base::Duration();
  const auto estimate = std::min(handover / 2, write_time_) * static_cast<int64_t>(position);
  const auto pause = std::clamp(estimate, kLockRetryPause, own_.grace() / 4);
  if (pause < handover * kHandoversPerPollMin) return;
  far_poll_ = pause;
  watching_ = false;
}

void Locker::read_lock() { send({Target::lock, options_.timeout}, &Locker::on_lock_read); }

void Locker::on_lock_read(const Reply& reply) {
  if (!reply) return keep_waiting(reply.error());
  const auto& record = *reply;
  choose_watch_or_poll(queue_.position(record ? id_in_value(record->value) : 0));
  if (record && record->value == value_) return write_claim(expect_lock_value(value_));
  if (record && !is_reservation(record->value)) {
    free_since_.reset();
    return keep_waiting({Code::condition_failed, "the lock is held by " + base::excerpt(record->value)});
  }
  const auto turn = note_free(record) + queue_.grace_ahead();
  if (now_ >= turn || (record && record->value == reservation_value(own_.id))) return claim(record);
  recheck_at_ = std::min(recheck_at_, turn);
  keep_waiting({Code::condition_failed, "the lock is reserved for an earlier waiter"});
}

// Returns the time since which the lock is known to be free. A new reservation shows that it has been held meanwhile.
base::Instant Locker::note_free(const std::optional<Record>& reservation) {
  if (reservation && std::exchange(reservation_, reservation->version) != reservation->version) free_since_.reset();
  if (!free_since_) free_since_ = now_;
  return *free_since_;
}

// A leader's value has to contain its token, so the token is the version of the reservation before it.
void Locker::claim(const std::optional<Record>& reservation) {
  if (options_.election && !reservation)
    return send({Target::lock, options_.timeout, expect_lock_record({}), reservation_value(own_.id), own_.lifetime},
                &Locker::on_reserved);
  if (options_.election) {
    token_ = reservation->version;
    value_ = leader_value(options_.owner, own_.id, token_);
  }
  write_claim(expect_lock_record(reservation));
}

void Locker::on_reserved(const Reply& reply) { reply ? claim(*reply) : on_claim_failed(reply.error()); }

void Locker::write_claim(model::Expect expect) {
  written_before_ = std::exchange(maybe_written_, true);
  send({Target::lock, options_.timeout, std::move(expect), value_, options_.ttl}, &Locker::on_claimed);
}

void Locker::on_claimed(const Reply& reply) {
  if (!reply && reply.error().code != Code::outcome_unknown) maybe_written_ = written_before_;
  if (!reply) return on_claim_failed(reply.error());
  // A slow write leaves too little of the TTL to start work with.
  if (now_ - sent_ > options_.ttl / 3)
    return keep_waiting({Code::unavailable, "writes take more than a third of the lock's TTL; raise the TTL"});
  state_ = State::held;
  acquired_at_ = now_;
  extend();
  effects_.acquired = options_.election ? token_ : (*reply)->version;
}

void Locker::on_claim_failed(const base::Error& error) {
  if (error.code != Code::condition_failed) return keep_waiting(error);
  failing_since_.reset();
  free_since_.reset();
  refresh();
}

void Locker::keep_waiting(const base::Error& why) {
  const bool busy = why.code == Code::condition_failed;
  failing_since_ = busy ? std::nullopt : std::optional(failing_since_.value_or(sent_));
  if (ends_lock(why.code) || (failing_since_ ? now_ - *failing_since_ >= options_.timeout : wait_is_over()))
    return end(why);
  auto pause = std::min(own_.lifetime, queue_.shortest_lifetime()) / 5;
  if (busy && far_poll_)
    pause = queue_.joined() ? std::min(pause, *far_poll_) : *far_poll_;
  else if (!busy || !watching_ || !queue_.joined())
    pause = std::min(pause, kLockPolls.after(polls_++));
  pause = jitter(pause);
  if (busy && options_.wait) pause = std::min(pause, *options_.wait - (now_ - begun_));
  next_ = std::min(next_, now_ + pause);
}

bool Locker::wait_is_over() const { return options_.wait && now_ - begun_ >= *options_.wait; }

// From half of `most` to all of it.
base::Duration Locker::jitter(base::Duration most) {
  return most - base::Duration(random_.below(static_cast<uint64_t>(most.count() / 2)));
}

// --- holding ---

void Locker::extend() {
  held_until_ = sent_ + options_.ttl * 2 / 3;
  next_ = sent_ + options_.ttl / 5;
}

void Locker::on_renewed(const Reply& reply) {
  if (now_ >= held_until_) return end(not_renewed());
  if (reply) return extend();
  if (condition_failed(reply))
    return end({Code::condition_failed, "the lock's record has expired, or was changed or deleted"});
  if (ends_lock(reply.error().code)) return end(reply.error());
  next_ = now_ + kLockRetryPause;
}

void Locker::end(const base::Error& why) {
  if (state_ == State::waiting) effects_.acquired = base::fail(why);
  if (state_ == State::held) {
    effects_.lost = why;
    outcome_ = base::fail(Code::condition_failed, why.text);
  }
  state_ = State::ended;
  held_until_ = {};
  handler_ = nullptr;
}

// --- releasing ---

void Locker::release(base::Instant now) {
  now_ = now;
  if (state_ == State::waiting) effects_.acquired = base::fail(Code::cancelled, "the lock was released");
  if (now < held_until_) outcome_ = base::ok();
  state_ = State::releasing;
  held_until_ = {};
  release_by_ = now + std::min(options_.timeout, options_.ttl);
  leave_by_ = now + (release_by_ - now) / 2;
  // A read could miss the entry that a write in flight adds.
  if (handler_ != &Locker::on_queue_written) begin_release();
}

void Locker::begin_release() {
  const bool short_hold = acquired_at_ && now_ - *acquired_at_ < kShortHold;
  if (maybe_queued_ || (maybe_written_ && (!short_hold || random_.below(kShortHoldsPerRead) == 0)))
    return send({Target::queue, queue_timeout()}, &Locker::on_release_read);
  queue_.clear();
  continue_release();
}

void Locker::on_release_read(const Reply& reply) {
  update_queue(reply);
  continue_release();
}

// With a successor, the handover comes first, because it is urgent. Without one, leaving the queue comes first: that
// write fails if a waiter has joined meanwhile, who would otherwise wait for this client's grace period.
void Locker::continue_release() {
  const auto next = queue_.successor();
  const bool leave = queue_.joined() && now_ < leave_by_;
  // After a loss the record may still exist. Removing it saves the next holder the rest of the TTL.
  if (maybe_written_ && (next || !leave)) {
    Request request{Target::lock, release_by_ - now_, expect_lock_value(value_)};
    if (next) {
      request.value = reservation_value(next->id);
      request.ttl = next->grace() * 2;
    }
    return send(std::move(request), &Locker::on_vacated);
  }
  if (leave)
    return send({Target::queue, queue_timeout(), queue_.unchanged(), queue_.value_without_own(acquired_at_.has_value()),
                 kWaiterLifetime},
                &Locker::on_left);
  handler_ = nullptr;
  effects_.released = outcome_;
}

void Locker::on_vacated(const Reply& reply) {
  maybe_written_ = false;
  if (outcome_ && condition_failed(reply))
    outcome_ = base::fail(Code::condition_failed, "the lock's record was changed or deleted");
  else if (outcome_ && !reply)
    outcome_ = base::fail(reply.error());
  continue_release();
}

void Locker::on_left(const Reply& reply) {
  if (condition_failed(reply)) return begin_release();
  queue_.clear();
  continue_release();
}

}  // namespace cantle::proto::lock
