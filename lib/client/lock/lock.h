// Lock: mutual exclusion through a record with a TTL in a quorum table (cantle-guide(7), TTLS AND LOCKS). It performs
// the effects of logic/locker.h, which describes the protocol.
//
//   auto lock = std::make_shared<Lock>(client, "locks", "report", LockOptions{});
//   lock->acquire([](base::Result<model::Version> token) { ... }, [](const base::Error& why) { stop_work(); });
//   lock->release([](base::Status) { ... });
//
// Threads: the loop's. Ownership: pending requests keep it alive; the client outlives it. Callbacks run at most once.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "lib/client/client.h"
#include "lib/client/lock/logic/locker.h"
#include "lib/client/watch/watch.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"

namespace cantle::client {

// An empty `owner` stands for the host name and process ID.
using LockOptions = proto::lock::Options;

class Lock : public std::enable_shared_from_this<Lock> {
 public:
  using Lost = std::function<void(const base::Error&)>;

  Lock(Client& client, std::string table, std::string key, LockOptions options);

  // Call it once. condition_failed: other holders kept the lock for all of `wait`. invalid: bad options, reported from
  // inside the call.
  void acquire(Done<model::Version> done, Lost lost);
  // Call it once, also after acquire() has failed or to cancel it, so that this client leaves the queue of waiters.
  // condition_failed: the lock was not held.
  void release(Done<base::Nothing> done);
  // The record has this value for as long as the lock is held, whereas each renewal changes its version.
  const std::string& value() const { return machine_.value(); }
  // In the loop's time; in the past unless the lock is held. Any thread may read it.
  std::shared_ptr<const std::atomic<base::Instant>> held_until() const { return held_until_; }

 private:
  void perform();
  io::Task<std::optional<proto::lock::Record>> send(proto::lock::Request request);
  void deliver(uint64_t number, proto::lock::Reply reply);
  void open_watch();
  void read_watch();
  base::Instant now();

  Client& client_;
  const std::string table_, key_;
  size_t dimensions_ = 0;  // of the table; set by the first request for the queue
  proto::lock::Locker machine_;
  Done<model::Version> acquired_;
  Lost lost_;
  Done<base::Nothing> released_;
  const std::shared_ptr<std::atomic<base::Instant>> held_until_ = std::make_shared<std::atomic<base::Instant>>();
  // Freed when the lock ends. A request that is still being retried may keep this object until the loop is destroyed.
  std::unique_ptr<io::Timer> timer_;
  std::unique_ptr<Watch> watch_;
};

}  // namespace cantle::client
