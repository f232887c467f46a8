// Waits for futures, on a thread or through a completion queue.

#include <algorithm>
#include <chrono>

#include "lib/api/python/native/arguments.h"

namespace cantle::python {
namespace {

// A signal does not end cantle_future_wait(), so this is the longest delay of Ctrl-C.
constexpr double kWaitSliceMs = 50;

Ref future_wait(Arguments& in) {
  const auto [waited, timeout] = in.take<2>();
  auto* const pending = handle<cantle_future>(waited);
  const double limit_ms = seconds(timeout, "timeout") * 1000;
  if (cantle_future_wait(pending, 0) != nullptr) return new_bool(true);
  const auto start = std::chrono::steady_clock::now();
  for (double left_ms = limit_ms; left_ms > 0;) {
    const auto slice = static_cast<int64_t>(std::ceil(std::min(left_ms, kWaitSliceMs)));
    if (without_gil([&] { return cantle_future_wait(pending, slice); }) != nullptr) return new_bool(true);
    if (run_python(PyErr_CheckSignals) != 0) throw Raised();
    left_ms = limit_ms - std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - start).count();
  }
  return new_bool(false);
}

Ref future_cancel(Arguments& in) {
  cantle_future_cancel(handle<cantle_future>(in.take<1>()[0]));
  return none();
}

Ref queue_new(Arguments&) {
  cantle_queue* const queue = cantle_queue_new();
  if (queue == nullptr)
    raise(error_for(CANTLE_OVERLOADED, "cannot create a completion queue; check the process's limit on open files"));
  return own<cantle_queue_free>(queue);
}

Ref queue_fd(Arguments& in) {
  const auto [queue] = in.take<1>();
  return new_int(cantle_queue_fd(handle<cantle_queue>(queue)));
}

Ref queue_add(Arguments& in) {
  const auto [queue, pending, tag] = in.take<3>();
  const auto code = cantle_queue_add(handle<cantle_queue>(queue), handle<cantle_future>(pending), integer(tag, "tag"));
  if (code != CANTLE_OK && code != CANTLE_CANCELLED) raise(error_for(code, "cannot wait for the request"));
  return new_bool(code == CANTLE_OK);
}

Ref queue_take(Arguments& in) {
  const auto [queue] = in.take<1>();
  std::array<uint64_t, 256> tags{};
  const size_t count = cantle_queue_take(handle<cantle_queue>(queue), tags.data(), tags.size());
  return new_list(std::span(tags.data(), count), new_int);
}

const Exports kFutureExports{{"future_wait", future_wait}, {"future_cancel", future_cancel},
                             {"queue_new", queue_new},     {"queue_fd", queue_fd},
                             {"queue_add", queue_add},     {"queue_take", queue_take}};

}  // namespace
}  // namespace cantle::python
