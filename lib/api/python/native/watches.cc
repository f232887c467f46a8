// Watches.

#include "lib/api/python/native/arguments.h"

namespace cantle::python {
namespace {

Ref watch_open(Arguments& in) {
  const auto [client, table, prefix, cursor, initial, timeout] = in.take<6>();
  cantle_watch_options options{};
  options.size = sizeof options;
  options.prefix = in.key_bytes(prefix, KeyUse::prefix);
  options.tuple_prefix = PyTuple_Check(prefix);
  options.cursor = in.optional_data(cursor, "cursor");
  options.initial = flag(initial);
  options.timeout_ms = positive_ms(timeout, "timeout");
  return own<cantle_watch_free>(cantle_watch_open(handle<cantle_client>(client), in.text(table), &options));
}

Ref watch_next(Arguments& in) {
  const auto [watch, milliseconds] = in.take<2>();
  return future(cantle_watch_next(handle<cantle_watch>(watch), integer(milliseconds, "the wait")));
}

const Exports kWatchExports{{"watch_open", watch_open}, {"watch_next", watch_next}};

}  // namespace
}  // namespace cantle::python
