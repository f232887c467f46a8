// Reads and writes of records.

#include "lib/api/python/native/arguments.h"

namespace cantle::python {
namespace {

Ref get(Arguments& in) {
  const auto [client, table, key, level, timeout] = in.take<5>();
  const auto options = options_of(timeout, level);
  return future(cantle_get(handle<cantle_client>(client), in.text(table), in.key(key), &options));
}

Ref get_many(Arguments& in) {
  const auto [client, table, keys, level, timeout] = in.take<5>();
  const auto wanted = in.keys(keys);
  const auto options = options_of(timeout, level);
  return future(cantle_get_many(handle<cantle_client>(client), in.text(table), wanted.data(), wanted.size(), &options));
}

Ref put(Arguments& in) {
  const auto [client, table, key, value, ttl, keep_ttl, if_exists, if_value, if_version, level, timeout] =
      in.take<11>();
  auto options = options_of(timeout, level, ttl);
  in.condition(options, if_exists, if_value, if_version, Py_Ellipsis);
  options.keep_ttl = flag(keep_ttl);
  return future(
      cantle_put(handle<cantle_client>(client), in.text(table), in.key(key), in.data(value, "the value"), &options));
}

Ref delete_record(Arguments& in) {
  const auto [client, table, key, if_value, if_version, level, timeout] = in.take<7>();
  auto options = options_of(timeout, level);
  in.condition(options, Py_None, if_value, if_version, Py_Ellipsis);
  return future(cantle_delete(handle<cantle_client>(client), in.text(table), in.key(key), &options));
}

Ref delete_existing(Arguments& in) {
  const auto [client, table, key, timeout] = in.take<4>();
  const auto options = options_of(timeout);
  return future(cantle_delete_existing(handle<cantle_client>(client), in.text(table), in.key(key), &options));
}

Ref increment(Arguments& in) {
  const auto [client, table, key, by, ttl, timeout] = in.take<6>();
  const auto options = options_of(timeout, Py_None, ttl);
  return future(
      cantle_increment(handle<cantle_client>(client), in.text(table), in.key(key), integer(by, "by"), &options));
}

Ref append(Arguments& in) {
  const auto [client, table, key, value, ttl, timeout] = in.take<6>();
  const auto options = options_of(timeout, Py_None, ttl);
  return future(
      cantle_append(handle<cantle_client>(client), in.text(table), in.key(key), in.data(value, "the value"), &options));
}

Ref touch(Arguments& in) {
  const auto [client, table, key, ttl, timeout] = in.take<5>();
  const auto options = options_of(timeout, Py_None, ttl);
  return future(cantle_touch(handle<cantle_client>(client), in.text(table), in.key(key), &options));
}

Ref batch(Arguments& in) {
  const auto [client, ops, ttl, level, timeout] = in.take<5>();
  const auto writes = in.ops(ops);
  const auto options = options_of(timeout, level, ttl);
  return future(cantle_batch(handle<cantle_client>(client), writes.data(), writes.size(), &options));
}

Ref execute(Arguments& in) {
  const auto [client, ops, scans, stamp, retry, timeout] = in.take<6>();
  const auto listed = in.ops(ops);
  std::vector<cantle_range> ranges;
  for (PyObject* scan : in.items(scans, "scans")) ranges.push_back(in.range(scan));
  cantle_request request{};
  request.size = sizeof request;
  request.ops = listed.data();
  request.op_count = listed.size();
  request.scans = ranges.data();
  request.scan_count = ranges.size();
  request.stamp = flag(stamp);
  request.retry = in.data(retry, "retry");
  request.timeout_ms = positive_ms(timeout, "timeout");
  return future(cantle_execute(handle<cantle_client>(client), &request));
}

const Exports kRecordExports{{"get", get},
                             {"get_many", get_many},
                             {"put", put},
                             {"delete", delete_record},
                             {"delete_existing", delete_existing},
                             {"increment", increment},
                             {"append", append},
                             {"touch", touch},
                             {"batch", batch},
                             {"execute", execute}};

}  // namespace
}  // namespace cantle::python
