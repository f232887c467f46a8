#include "lib/common/io/signal.h"

#include <uv.h>

#include <csignal>

#include "lib/common/base/check.h"
#include "lib/common/io/init_process.h"
#include "lib/common/io/loop.h"

namespace cantle::io {

struct Signal::State {
  uv_signal_t handle{};
  std::function<void()> fn;
  bool owned = true;
  bool was_held = false;  // see held_signal.h
};

Signal::Signal(Loop& loop, int number, std::function<void()> fn) : state_(new State) {
  state_->fn = std::move(fn);
  CHECK(uv_signal_init(loop.raw(), &state_->handle) == 0);
  state_->handle.data = state_;
  const auto fire = [](uv_signal_t* h, int) {
    auto* state = static_cast<State*>(h->data);
    if (state->owned) state->fn();
  };
  CHECK(uv_signal_start(&state_->handle, fire, number) == 0);
  sigset_t own, before;
  sigemptyset(&own);
  sigaddset(&own, number);
  pthread_sigmask(SIG_UNBLOCK, &own, &before);
  state_->was_held = sigismember(&before, number) == 1;
}

Signal::~Signal() {
  state_->owned = false;
  const int number = state_->handle.signum;
  uv_close(reinterpret_cast<uv_handle_t*>(&state_->handle),
           [](uv_handle_t* h) { delete static_cast<State*>(h->data); });
  if (state_->was_held) std::signal(number, SIG_IGN);
  emulate_default_action(number);
}

}  // namespace cantle::io
