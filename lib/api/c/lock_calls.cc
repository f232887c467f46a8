// The locks and elections of the C interface.

#include <mutex>
#include <vector>

#include "lib/api/c/handles.h"
#include "lib/api/election/requests.h"

namespace cantle::capi {
namespace {

// The first reason for which a lock ended, and the futures that wait for it. Threads: any.
class LockEnd {
 public:
  void set(const Status& reason) {
    const std::lock_guard lock(mutex_);
    if (reason_) return;
    reason_ = reason;
    for (const auto& weak : std::exchange(waiting_, {}))
      if (const auto future = weak.lock()) future->complete(reason);
  }

  void await(const Complete& done) {
    const std::lock_guard lock(mutex_);
    if (reason_) return done(*reason_);
    std::erase_if(waiting_, [](const auto& weak) { return weak.expired(); });
    waiting_.push_back(done.state);
  }

 private:
  std::mutex mutex_;
  std::optional<Status> reason_;
  std::vector<std::weak_ptr<FutureState>> waiting_;
};

// What a cantle_lock shares with the client's thread.
struct LockState {
  void grant(const api::Grant& granted) {
    held_until = granted.held_until;
    value = granted.value;
    check.kind = CANTLE_OP_CHECK_VALUE;
    check.table = table.c_str();
    check.key = view_of(key);
    check.value = view_of(value);
    acquired = true;
  }

  std::string table;
  Key key;
  std::atomic<bool> requested = false, released = false;
  std::atomic<bool> acquired = false;  // the next three are then set, and never change
  std::shared_ptr<const std::atomic<base::Instant>> held_until;
  std::string value;
  cantle_op check{};
  LockEnd end;
};

}  // namespace
}  // namespace cantle::capi

struct cantle_lock : cantle::capi::Handle {
  static constexpr const char* kName = "the lock";
  uint64_t id = 0;
  bool election = false;
  cantle::LockOptions options;
  std::shared_ptr<cantle::capi::LockState> state = std::make_shared<cantle::capi::LockState>();
};

namespace cantle::capi {
extern "C" {

cantle_lock* cantle_lock_new(cantle_client* client, const char* table, cantle_key key,
                             const cantle_lock_options* options) {
  return new_handle<cantle_lock>([&](cantle_lock& lock) {
    const auto given = or_defaults(options);
    lock.options.ttl = duration_of(given.ttl_ms, "the TTL").value_or(lock.options.ttl);
    lock.options.owner = text_of(given.owner);
    lock.options.timeout = duration_of(given.timeout_ms, "the timeout");
    lock.options.on_lost = [state = lock.state](const Error& error) { state->end.set(error); };
    lock.state->table = table_of(table);
    lock.state->key = key_of(key);
    lock.thread = usable(client).thread;
    lock.id = ++client->last_id;
  });
}

cantle_lock* cantle_campaign_new(cantle_client* client, const char* table, cantle_key key,
                                 const cantle_lock_options* options) {
  auto* lock = cantle_lock_new(client, table, key, options);
  if (lock != nullptr) lock->election = true;
  return lock;
}

cantle_future* cantle_lock_acquire(cantle_lock* lock, int64_t wait_ms) {
  return new_future([&](const Complete& done) {
    const auto state = usable(lock).state;
    auto options = lock->options;
    if (wait_ms != CANTLE_FOREVER) options.wait = duration_of(wait_ms, "the wait").value_or(Duration::zero());
    if (state->requested.exchange(true)) refuse("a lock handle can acquire only once; create a new one");
    const auto answered = [state, done](const Result<api::Grant>& grant) {
      grant ? state->grant(grant.value()) : state->end.set(grant.error());
      done(grant ? Result<Version>(grant->token) : grant.error());
    };
    const std::shared_ptr<const std::atomic<bool>> cancelled(state, &state->released);
    if (lock->election)
      return lock->thread->request_unlimited<api::Grant>(answered, api::campaign, cancelled, lock->id, state->table,
                                                         state->key, options);
    lock->thread->request<api::Grant>(answered, &api::Session::lock, cancelled, lock->id, state->table, state->key,
                                      options, api::LockKind::lock);
  });
}

bool cantle_lock_held(const cantle_lock* lock) {
  return lock != nullptr && !lock->inherited() && lock->state->acquired && !lock->state->released &&
         base::SystemClock().now() < lock->state->held_until->load();
}

cantle_future* cantle_lock_ended(cantle_lock* lock) {
  return new_future([&](const Complete& done) { usable(lock).state->end.await(done); });
}

const cantle_op* cantle_lock_check(const cantle_lock* lock) {
  return lock != nullptr && lock->state->acquired ? &lock->state->check : nullptr;
}

cantle_future* cantle_lock_release(cantle_lock* lock) {
  return new_future([&](const Complete& done) {
    const auto state = usable(lock).state;
    state->released = true;
    const auto answered = [state, done](const Status& status) {
      state->end.set(status);
      done(status);
    };
    lock->thread->request<std::monostate>(answered, &api::Session::unlock, lock->id);
  });
}

void cantle_lock_free(cantle_lock* lock) {
  free_handle(lock, [](const cantle_lock& open) {
    open.state->released = true;
    open.state->end.set(std::monostate());
    open.thread->post([id = open.id](api::Session& session) { session.locks().drop(id); });
  });
}

cantle_future* cantle_leader(cantle_client* client, const char* table, cantle_key key, const char* known_token,
                             int64_t wait_ms) {
  return new_cancellable_future([&](const Complete& done) {
    auto& thread = *usable(client).thread;
    const auto wait = duration_of(wait_ms, "the wait").value_or(Duration::zero());
    const auto answered = [done, name = key_of(key)](const Result<std::optional<Leader>>& found) {
      if (!found) return done(Result<Record>(found.error()));
      const auto& leader = found.value();
      if (!leader) return done(Result<Record>(Error{ErrorCode::not_found, "the election has no new leader"}));
      done(Result<Record>(Record{name, leader->value, leader->token, {}}));
    };
    thread.request_unlimited<std::optional<Leader>>(answered, api::next_leader, table_of(table), key_of(key),
                                                    text_of(known_token), wait);
  });
}

}  // extern "C"
}  // namespace cantle::capi
