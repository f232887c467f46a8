// io::Loop and io::Timer in simulated time.
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/coord/coord.h"
#include "lib/common/io/signal.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls.h"
#include "test/sim/io/context.h"

cantle::sim::LoopContext& cantle::sim::new_loop_context() {
  thread_local LoopContext context;
  return context;
}

namespace cantle::io {

struct Loop::Impl {
  sim::LoopContext context = sim::new_loop_context();
  std::vector<sim::Fn> deferred;
  std::vector<Flushable*> unflushed;
  bool ending_turn = false;

  void end_turn_soon() {
    if (!std::exchange(ending_turn, true)) context.process->post([this] { end_turn(); });
  }

  void end_turn() {
    while (!deferred.empty())
      for (const auto& fn : std::exchange(deferred, {}))
        if (context.process->alive()) fn();
    ending_turn = false;
    for (auto* output : std::exchange(unflushed, {})) output->flush();
  }
};

Loop::Loop() : impl_(std::make_unique<Impl>()) {}
Loop::~Loop() { std::exchange(impl_->deferred, {}).clear(); }

uv_loop_s* Loop::raw() { return reinterpret_cast<uv_loop_s*>(&impl_->context); }
base::Instant Loop::now() { return impl_->context.process->now(); }
base::Instant Loop::refresh_now() { return now(); }
base::WallMs Loop::wall_ms() { return impl_->context.process->wall_ms(); }
base::Random& Loop::random() { return impl_->context.process->random(); }
const std::shared_ptr<Tls>& Loop::tls() const { return default_tls(); }
uint64_t Loop::turns() const { return impl_->context.process->scheduler().events(); }
void Loop::post(std::function<void()> fn) { impl_->context.process->post(std::move(fn)); }
void Loop::next_turn(std::function<void()> fn) { post(std::move(fn)); }

void Loop::defer(std::function<void()> fn) {
  impl_->deferred.push_back(std::move(fn));
  impl_->end_turn_soon();
}

void Loop::flush_soon(Flushable& what) {
  if (std::ranges::count(impl_->unflushed, &what) == 0) impl_->unflushed.push_back(&what);
  impl_->end_turn_soon();
}

void Loop::forget(Flushable& what) { std::erase(impl_->unflushed, &what); }

struct Timer::State {
  sim::Process& process;
  sim::Fn fn;
  sim::EventId event = {};
  base::Duration repeat = {};
  bool firing = false, orphaned = false;

  // The extra microsecond absorbs the rounding of clock drift: a timer is never early.
  void start(base::Duration delay) {
    using namespace std::chrono_literals;
    process.cancel(event);
    event = process.after(std::max(std::chrono::ceil<std::chrono::milliseconds>(delay), 1ms) + 1us, [this] { fire(); });
  }

  void fire() {
    event = {};
    if (repeat.count() != 0) start(repeat);
    firing = true;
    fn();
    firing = false;
    if (orphaned) delete this;
  }
};

Timer::Timer(Loop& loop, std::function<void()> fn) : state_(new State{*sim::context_of(loop).process, std::move(fn)}) {}

Timer::~Timer() {
  stop();
  state_->orphaned = true;
  if (!state_->firing) delete state_;
}

void Timer::start(base::Duration delay, base::Duration repeat) {
  state_->repeat = repeat;
  state_->start(delay);
}

void Timer::stop() { state_->process.cancel(state_->event); }
bool Timer::active() const { return state_->event.order != 0; }

bool Loop::run_until(const std::function<bool()>& done, base::Instant deadline) {
  CHECK(impl_->context.tool != nullptr);  // a daemon cannot block
  return impl_->context.tool->run_until(done, deadline);
}

// Only daemon::Supervisor calls these, and it is linked but not simulated.
void Loop::run() { std::abort(); }
void Loop::stop() { std::abort(); }

// No signal ever arrives.
Signal::Signal(Loop&, int, std::function<void()>) : state_(nullptr) {}
Signal::~Signal() = default;

}  // namespace cantle::io

// In place of lib/common/coord/open.cc.
cantle::base::Result<std::unique_ptr<cantle::coord::Session>> cantle::coord::open(io::Loop& loop,
                                                                                  const Options& options) {
  return sim::context_of(loop).tool->open_coordination(options.url);
}
