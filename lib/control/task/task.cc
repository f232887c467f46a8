#include "lib/control/task/task.h"

#include "lib/common/io/fiber.h"

namespace cantle::io {

namespace {
constexpr size_t kTaskStackBytes = size_t{512} << 10;
struct TaskCancelled {};
}  // namespace

// Whoever enters the fiber holds a reference, so the state is destroyed only while the fiber is suspended or finished.
struct Task::State : std::enable_shared_from_this<State> {
  // Starts the calls that the fiber waits for, until one of them is pending or the task has ended.
  void drive() {
    while (!cancelled && start != nullptr) {
      starting = true;
      (*std::exchange(start, nullptr))(Wake(shared_from_this()));
      starting = false;
      if (cancelled || waiting) return;
      enter();
    }
    if (cancelled) return;
    if (owner != nullptr) std::erase(owner->running_, shared_from_this());
    std::exchange(done, nullptr)();
  }
  void enter() { std::exchange(resume, nullptr)(base::ok()); }

  Tasks* owner = nullptr;  // null: detached
  std::function<void()> done;
  Fiber* fiber = nullptr;
  const std::function<void(const Wake&)>* start = nullptr;  // on the fiber's stack
  std::function<void(base::Status)> resume;
  uint64_t waits = 0;
  bool waiting = false, starting = false, cancelled = false;
  // Last, because destroying it unwinds the fiber.
  FiberPool pool{{.limit = 1, .idle = 0, .stack_bytes = kTaskStackBytes}};
};

Task::Wake::Wake(const std::shared_ptr<State>& state)
    : state_(state), detached_(state->owner == nullptr ? state : nullptr), wait_(state->waits) {}

bool Task::Wake::pending() const {
  const auto state = state_.lock();
  return state && !state->cancelled && state->waiting && state->waits == wait_;
}

void Task::Wake::operator()() const {
  if (!pending()) return;
  const auto state = state_.lock();
  state->waiting = false;
  if (state->starting) return;
  state->enter();
  state->drive();
}

void Task::wait(const std::function<void(const Wake&)>& start) {
  state_.start = &start;
  state_.waiting = true;
  state_.waits++;
  const auto woken = state_.fiber->await<base::Nothing>([this](auto resume) { state_.resume = std::move(resume); });
  state_.start = nullptr;
  if (!woken) throw TaskCancelled();
}

void Tasks::launch(Tasks* owner, std::function<void(Task&)> body, std::function<void()> done) {
  const auto state = std::make_shared<Task::State>();
  state->owner = owner;
  state->done = std::move(done);
  if (owner != nullptr) owner->running_.push_back(state);
  auto run = [&self = *state, body = std::move(body)](Fiber& fiber) {
    self.fiber = &fiber;
    Task task(self);
    try {
      body(task);
    } catch (const TaskCancelled&) {
      return;
    }
  };
  // Without a stack the task ends at once, with the result no_stack().
  state->pool.start(std::move(run), [] {});
  state->drive();
}

base::Error Tasks::no_stack() { return {base::Code::overloaded, "cannot allocate a stack for a task; retry later"}; }

void Tasks::cancel() {
  for (const auto& state : std::exchange(running_, {})) state->cancelled = true;
}

}  // namespace cantle::io
