// Locks.

#include "lib/api/python/native/results.h"

namespace cantle::python {
namespace {

cantle_lock* only_lock(Arguments& in) { return handle<cantle_lock>(in.take<1>()[0]); }

Ref lock_new(Arguments& in) {
  const auto [client, table, key, ttl, owner, timeout] = in.take<6>();
  cantle_lock_options options{};
  options.size = sizeof options;
  options.ttl_ms = positive_ms(ttl, "ttl");
  options.owner = in.optional_text(owner, "owner");
  options.timeout_ms = positive_ms(timeout, "request_timeout");
  return own<cantle_lock_free>(cantle_lock_new(handle<cantle_client>(client), in.text(table), in.key(key), &options));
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

const Exports kLockExports{{"lock_new", lock_new},     {"lock_acquire", lock_acquire}, {"lock_held", lock_held},
                           {"lock_ended", lock_ended}, {"lock_release", lock_release}, {"lock_check", lock_check}};

}  // namespace
}  // namespace cantle::python
