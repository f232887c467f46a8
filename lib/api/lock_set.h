// LockSet: the locks of one public Client, by ID.
//
// Each waiter reads the lock's queue and sends heartbeats. So only kActiveWaitersMax waiters of one lock are active,
// and the others wait here, in order and without requests. Threads: the loop's, except for LockHolder and Grant.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/cantle/types.h"
#include "lib/client/lock/lock.h"

namespace cantle::api {

// The application's on_lost callback. After forget_callback() returns, it is not running and never will.
class LockHolder {
 public:
  explicit LockHolder(std::function<void(const Error&)> on_lost) : on_lost_(std::move(on_lost)) {}
  void report_loss(const Error& error) noexcept;
  void forget_callback();

 private:
  std::recursive_mutex mutex_;  // the callback may destroy its Lock
  std::function<void(const Error&)> on_lost_;
};

struct Grant {
  Version token;
  std::shared_ptr<const std::atomic<base::Instant>> held_until;
  std::shared_ptr<LockHolder> holder;
  std::string value{};  // of the record
};

enum class LockKind : uint8_t { lock, election };

class LockSet {
 public:
  using Cancel = std::function<void(const Error&)>;

  static constexpr size_t kActiveWaitersMax = 32;

  explicit LockSet(client::Client& client) : client_(client) {}

  void acquire(uint64_t id, std::string table, std::string key, const client::LockOptions& options,
               std::function<void(const Error&)> on_lost, Callback<Grant> done);
  void release(uint64_t id, Callback<std::monostate> done);
  void drop(uint64_t id);
  // Fails current and later calls of acquire().
  void cancel_waits();
  bool closing() const { return closing_; }
  // Makes cancel_waits() call `cancel`, for as long as the result exists.
  std::shared_ptr<const Cancel> on_close(Cancel cancel);
  // Calls `done` when every release has ended.
  void release_all(std::function<void()> done);

 private:
  using Name = std::pair<std::string, std::string>;  // table and key
  struct Request {
    client::LockOptions options;
    std::function<void(const Error&)> on_lost;
    Callback<Grant> done;
    base::Instant begun;
    std::unique_ptr<io::Timer> deadline{};
  };
  struct Waiters {
    size_t active = 0;
    std::map<uint64_t, Request> inactive;  // by ID
  };
  struct Entry {
    Name name;
    std::shared_ptr<client::Lock> lock;  // null while the waiter is inactive
    std::shared_ptr<LockHolder> holder;  // null while the lock is being acquired
  };

  Request take_inactive(const Name& name, uint64_t id);
  void activate(uint64_t id);
  void start(uint64_t id, Request request);
  void activate_waiters(const Name& name, size_t limit);

  client::Client& client_;
  std::map<Name, Waiters> waiters_;
  std::map<uint64_t, Entry> entries_;
  std::vector<std::weak_ptr<const Cancel>> other_waits_;
  size_t releasing_ = 0;
  bool closing_ = false;
  std::function<void()> all_released_;
};

}  // namespace cantle::api
