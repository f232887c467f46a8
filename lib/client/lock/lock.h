// Lock: mutual exclusion through a record with a TTL in a quorum table (cantle-ttl(7)).
//
//   auto lock = std::make_shared<Lock>(client, "locks", "report", LockOptions{});
//   lock->acquire([](base::Result<model::Version> token) { ... }, [](const base::Error& why) { stop_work(); });
//   lock->release([](base::Status) { ... });
//
// The record's value is unique to this object, and renewal and release are conditional on it, so a request with an
// unknown outcome can be repeated. The token is the version of the write that acquired the lock.
//
// Invariant: the lock counts as held for two thirds of the TTL from the time at which the last successful write was
// sent. The rest allows for clock differences and for the holder to stop.
// Threads: the loop's. Ownership: pending requests keep it alive; the client outlives it. Callbacks run at most once.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "lib/client/client.h"
#include "lib/common/io/timer.h"

namespace cantle::client {

constexpr base::Duration kLockTtlMin = std::chrono::seconds(1), kLockTtlMax = std::chrono::hours(24);
constexpr size_t kLockOwnerMax = 256;

struct LockOptions {
  base::Duration ttl = std::chrono::seconds(15);
  std::optional<base::Duration> wait{};               // for another holder; absent: without limit
  base::Duration timeout = std::chrono::seconds(10);  // acquire and release fail after this long without an answer
  std::string owner{};                                // empty: the host name and process ID
};

class Lock : public std::enable_shared_from_this<Lock> {
 public:
  using Lost = std::function<void(const base::Error&)>;

  Lock(Client& client, std::string table, std::string key, LockOptions options);

  // Call it once. condition_failed: another holder kept the lock for all of `wait`. invalid: bad options, reported
  // from inside the call.
  void acquire(Done<model::Version> done, Lost lost);
  // Stops renewing and deletes the record; also cancels a pending acquire(). condition_failed: the lock was lost.
  void release(Done<base::Nothing> done);
  // The record has this value for as long as the lock is held, whereas each renewal changes its version.
  const std::string& value() const { return value_; }
  // In the loop's time; in the past unless the lock is held. Any thread may read it.
  std::shared_ptr<const std::atomic<base::Instant>> held_until() const { return held_until_; }

 private:
  enum class State : uint8_t { waiting, held, ended };
  using Written = std::function<void(const base::Result<model::WriteReply>&)>;

  void on_timer();
  void poll();
  void claim(model::Expect expect);
  void keep_waiting(const base::Error& why);
  void renew();
  void write(model::Expect expect, base::Duration timeout, Written then);
  void extend(base::Instant sent);
  void end(const base::Error& why);
  base::Instant now();

  Client& client_;
  const std::string table_, key_;
  const LockOptions options_;
  std::string value_;
  State state_ = State::waiting;
  bool maybe_written_ = false;
  base::Instant begun_{}, answered_{};
  uint64_t pauses_ = 0;
  std::optional<base::Error> loss_;
  Done<model::Version> acquired_;
  Lost lost_;
  const std::shared_ptr<std::atomic<base::Instant>> held_until_ = std::make_shared<std::atomic<base::Instant>>();
  // Until end(). A request that is still being retried may keep this object until the loop is destroyed.
  std::unique_ptr<io::Timer> next_, deadline_;
};

}  // namespace cantle::client
