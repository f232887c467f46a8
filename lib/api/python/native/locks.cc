// Locks and elections.

#include "lib/api/python/native/results.h"

namespace cantle::python {
namespace {

cantle_lock* only_lock(Arguments& in) { return handle<cantle_lock>(in.take<1>()[0]); }

Ref lock_new(Arguments& in) {
  const auto [client, table, key, ttl, owner, timeout, election] = in.take<7>();
  const bool candidate = flag(election);
  cantle_lock_options options{};
  options.size = sizeof options;
  options.ttl_ms = positive_ms(ttl, "ttl");
  options.owner = in.optional_text(owner, candidate ? "value" : "owner");
  options.timeout_ms = positive_ms(timeout, "request_timeout");
  const auto create = candidate ? cantle_campaign_new : cantle_lock_new;
  return own<cantle_lock_free>(create(handle<cantle_client>(client), in.text(table), in.key(key), &options));
}

Ref lock_acquire(Arguments& in) {
  const auto [lock, wait] = in.take<2>();
  return future(cantle_lock_acquire(handle<cantle_lock>(lock), wait_ms(wait, "wait")));
}

Ref lock_held(Arguments& in) { return new_bool(cantle_lock_held(only_lock(in))); }
Ref lock_ended(Arguments& in) { return future(cantle_lock_ended(only_lock(in))); }
Ref lock_release(Arguments& in) { return future(cantle_lock_release(only_lock(in))); }

Ref lock_check(Arguments& in) {
  const cantle_op* const check = cantle_lock_check(only_lock(in));
  return check != nullptr ? new_op(*check) : none();
}

Ref leader(Arguments& in) {
  const auto [client, table, key, known, wait] = in.take<5>();
  return future(cantle_leader(handle<cantle_client>(client), in.text(table), in.key(key),
                              in.optional_text(known, "token"), wait_ms(wait, "wait")));
}

const Exports kLockExports{{"leader", leader},        {"lock_new", lock_new},     {"lock_acquire", lock_acquire},
                           {"lock_held", lock_held},  {"lock_ended", lock_ended}, {"lock_release", lock_release},
                           {"lock_check", lock_check}};

}  // namespace
}  // namespace cantle::python
