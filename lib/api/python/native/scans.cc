// Scans, pages and counts.

#include "lib/api/python/native/results.h"
#include "lib/api/python/native/tuples.h"

namespace cantle::python {
namespace {

template <auto Start>
auto start_scan(Arguments& in) {
  const auto [client, selected, consistent, level, timeout] = in.take<5>();
  auto range = in.range(selected);
  range.consistent = flag(consistent);
  const auto options = options_of(timeout, level);
  return Start(handle<cantle_client>(client), &range, &options);
}

Ref scan(Arguments& in) { return future(start_scan<cantle_scan>(in)); }
Ref count(Arguments& in) { return future(start_scan<cantle_count>(in)); }
Ref scanner_open(Arguments& in) { return own<cantle_scanner_free>(start_scan<cantle_scanner_open>(in)); }
Ref scanner_next(Arguments& in) { return future(cantle_scanner_next(handle<cantle_scanner>(in.take<1>()[0]))); }

Ref get_page(Arguments& in) {
  const auto [client, selected, size, token, level, timeout] = in.take<6>();
  auto range = in.range(selected);
  range.limit = static_cast<uint32_t>(integer(size, "size", 1, UINT32_MAX));
  range.cursor = in.optional_data(token, "token");
  const auto options = options_of(timeout, level);
  return future(cantle_get_page(handle<cantle_client>(client), &range, &options));
}

Ref checked_range(Arguments& in) {
  const auto [selected, level, timeout] = in.take<3>();
  const auto range = in.range(selected);
  options_of(timeout, level);
  const auto corner = [&](const double* point) { return new_point({{}, point, range.dimensions}); };
  return range_class.make({std::move(range_class.fields<1>(selected)[0]),
                           range.tuple_prefix ? unpack_tuple(range.prefix) : new_bytes(range.prefix),
                           new_bytes(range.begin), new_bytes(range.end),
                           range.dimensions != 0 ? new_tuple(corner(range.low), corner(range.high)) : none(),
                           range.limit != 0 ? new_int(range.limit) : none(), new_bool(range.reverse),
                           new_bool(range.keys_only), new_bytes(range.cursor)});
}

const Exports kScanExports{
    {"checked_range", checked_range}, {"scan", scan},        {"count", count}, {"scanner_open", scanner_open},
    {"scanner_next", scanner_next},   {"get_page", get_page}};

}  // namespace
}  // namespace cantle::python
