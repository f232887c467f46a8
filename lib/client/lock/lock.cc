#include "lib/client/lock/lock.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "lib/client/refusals.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/printable.h"
#include "lib/common/io/loop.h"

namespace cantle::client {

using base::Code;

namespace {

constexpr base::Duration kLockPollMin = std::chrono::milliseconds(20), kLockPollMax = std::chrono::milliseconds(500);

std::string default_lock_owner() {
  char host[256] = "";
  ::gethostname(host, sizeof host - 1);
  return std::string(host) + ":" + std::to_string(::getpid());
}

bool ends_lock(Code code) {
  return code == Code::invalid || code == Code::too_large || code == Code::denied || code == Code::no_such_table;
}

model::Expect expect_lock_value(const std::string& value) { return {.version = {}, .value = value, .absent = false}; }
model::Expect expect_no_lock() { return {.version = {}, .value = {}, .absent = true}; }

}  // namespace

Lock::Lock(Client& client, std::string table, std::string key, LockOptions options)
    : client_(client),
      table_(std::move(table)),
      key_(std::move(key)),
      options_(std::move(options)),
      value_(options_.owner.empty() ? default_lock_owner() : options_.owner),
      next_(std::make_unique<io::Timer>(client.loop(), [this] { on_timer(); })),
      deadline_(std::make_unique<io::Timer>(client.loop(), [this] {
        end({Code::unavailable, "the lock could not be renewed in time"});
      })) {
  value_.append(" ").append(std::to_string(client.loop().random().u64()));
}

base::Instant Lock::now() { return client_.loop().refresh_now(); }

void Lock::acquire(Done<model::Version> done, Lost lost) {
  acquired_ = std::move(done);
  lost_ = std::move(lost);
  if (options_.ttl < kLockTtlMin || options_.ttl > kLockTtlMax)
    return end({Code::invalid, "the TTL of a lock must be between 1s and 24h"});
  if (options_.owner.size() > kLockOwnerMax)
    return end({Code::invalid, "the owner of a lock is limited to " + std::to_string(kLockOwnerMax) + " bytes"});
  begun_ = answered_ = now();
  claim(expect_no_lock());
}

void Lock::on_timer() { state_ == State::held ? renew() : poll(); }

void Lock::write(model::Expect expect, base::Duration timeout, Written then) {
  client_.cas(table_, key_, std::move(expect), value_,
              {.timeout = timeout, .ttl_ms = static_cast<uint64_t>(base::to_ms(options_.ttl))},
              [self = shared_from_this(), then = std::move(then)](const base::Result<model::WriteReply>& reply) {
                if (self->state_ != State::ended) then(reply);
              });
}

void Lock::claim(model::Expect expect) {
  const bool was_written = std::exchange(maybe_written_, true);
  write(std::move(expect), options_.timeout, [this, was_written, sent = now()](const auto& reply) {
    if (!reply && reply.error().code != Code::outcome_unknown) maybe_written_ = was_written;
    if (!reply && reply.error().code != Code::condition_failed) return keep_waiting(reply.error());
    if (!reply) {
      answered_ = now();
      return poll();
    }
    // A slow write leaves too little of the TTL to start work with.
    if (now() - sent > options_.ttl / 3)
      return keep_waiting({Code::unavailable, "writes take more than a third of the lock's TTL; raise the TTL"});
    state_ = State::held;
    extend(sent);
    std::exchange(acquired_, nullptr)(reply->version);
  });
}

// Waiters read, because a failed compare-and-swap costs a log record.
void Lock::poll() {
  client_.get(table_, key_, {.level = model::Level::linearizable, .timeout = options_.timeout},
              [this, self = shared_from_this()](const base::Result<model::GetReply>& record) {
                if (state_ == State::ended) return;
                if (!record && record.error().code == Code::not_found) return claim(expect_no_lock());
                if (!record) return keep_waiting(record.error());
                if (record->value == value_) return claim(expect_lock_value(value_));
                answered_ = now();
                keep_waiting({Code::condition_failed, "the lock is held by " + base::excerpt(record->value)});
              });
}

void Lock::keep_waiting(const base::Error& why) {
  if (const auto map = client_.map_in_hand(table_);
      why.code == Code::invalid && map && map->replication != model::Replication::quorum)
    return end(push_table_error("a lock requires a quorum table", table_));
  const bool busy = why.code == Code::condition_failed;
  const bool over = busy ? options_.wait && now() - begun_ >= *options_.wait : now() - answered_ >= options_.timeout;
  if (over || ends_lock(why.code)) return end(why);
  const auto pause = base::Backoff(kLockPollMin, kLockPollMax).after(pauses_++);
  auto delay = pause / 2 + base::Duration(client_.loop().random().below(pause.count() / 2));
  if (busy && options_.wait) delay = std::clamp(begun_ + *options_.wait - now(), base::Duration::zero(), delay);
  next_->start(delay);
}

void Lock::extend(base::Instant sent) {
  const base::Instant until = sent + options_.ttl * 2 / 3, at = now();
  held_until_->store(until);
  deadline_->start(std::max(until - at, base::Duration::zero()));
  next_->start(std::max(sent + options_.ttl / 5 - at, base::Duration::zero()));
}

void Lock::renew() {
  // Timers do not count the time for which the host was suspended.
  const auto left = held_until_->load() - now();
  if (left <= base::Duration::zero()) return deadline_->start({});
  write(expect_lock_value(value_), left, [this, sent = now()](const auto& reply) {
    if (now() >= held_until_->load()) return deadline_->start({});
    if (reply) return extend(sent);
    if (reply.error().code == Code::condition_failed)
      return end({Code::condition_failed, "the lock's record has expired, or was changed or deleted"});
    if (ends_lock(reply.error().code)) return end(reply.error());
    next_->start(kLockPollMin);
  });
}

void Lock::end(const base::Error& why) {
  const auto self = shared_from_this();
  const State before = std::exchange(state_, State::ended);
  held_until_->store({});
  next_.reset();
  deadline_.reset();
  if (before == State::held) loss_ = why;
  const auto lost = std::exchange(lost_, nullptr);
  if (acquired_) return std::exchange(acquired_, nullptr)(base::fail(why));
  if (lost) lost(why);
}

void Lock::release(Done<base::Nothing> done) {
  const auto self = shared_from_this();
  const bool held = state_ == State::held && now() < held_until_->load();
  const auto reason = loss_ ? loss_->text : "the lock is not held";
  lost_ = nullptr;
  end({Code::cancelled, "the lock was released"});
  if (!std::exchange(maybe_written_, false)) return done(base::fail(Code::condition_failed, reason));
  // After a loss the record may still exist. Deleting it saves the next holder the rest of the TTL.
  client_.cas(table_, key_, expect_lock_value(value_), std::nullopt,
              {.timeout = std::min(options_.timeout, options_.ttl)},
              [held, reason, done = std::move(done)](const base::Result<model::WriteReply>& reply) {
                if (!held) return done(base::fail(Code::condition_failed, reason));
                if (!reply && reply.error().code == Code::condition_failed)
                  return done(base::fail(Code::condition_failed, "the lock's record was changed or deleted"));
                done(reply ? base::ok() : base::fail(reply.error()));
              });
}

}  // namespace cantle::client
