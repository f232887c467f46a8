#include "lib/common/io/task.h"

namespace cantle::io {

// Frames hand over through `next` and the loop in drive(). Resuming one from another would grow the stack wherever the
// compiler makes no tail call, as with sanitizers.
struct TaskChain {
  // The caller holds a reference, because the task or its `done` may drop all others.
  void drive() {
    running = true;
    while (!cancelled && !waiting && next) std::exchange(next, nullptr).resume();
    running = false;
    if (cancelled) return cancel();
    if (waiting) return;
    if (owner != nullptr) std::erase(owner->running_, self.lock());
    std::exchange(finish, nullptr)();
  }

  // A running frame cannot be destroyed, so drive() repeats this.
  void cancel() {
    cancelled = true;
    if (!running) std::exchange(finish, nullptr);
  }

  std::weak_ptr<TaskChain> self;
  Tasks* owner = nullptr;
  std::move_only_function<void()> finish;
  std::coroutine_handle<> next;  // null once the first frame has ended
  uint64_t waits = 0;
  bool running = false, waiting = false, cancelled = false;
};

Wake::Wake(const Wake&) = default;
Wake::Wake(Wake&&) noexcept = default;
Wake::~Wake() = default;

bool Wake::pending() const { return !chain_->cancelled && chain_->waiting && chain_->waits == wait_; }

void Wake::operator()() const {
  if (!pending()) return;
  chain_->waiting = false;
  if (!chain_->running) std::shared_ptr(chain_)->drive();
}

std::weak_ptr<TaskChain> TaskFrame::start(Tasks* owner, std::move_only_function<void()> finish) {
  const auto started = std::make_shared<TaskChain>();
  chain = started.get();
  started->self = started;
  started->owner = owner;
  started->finish = std::move(finish);
  started->next = handle;
  if (owner != nullptr) owner->running_.push_back(started);
  started->drive();
  return started;
}

void TaskFrame::continue_with(std::coroutine_handle<> next) const noexcept { chain->next = next; }

Wake TaskFrame::begin_wait() const {
  chain->next = handle;
  chain->waiting = true;
  return {chain->self.lock(), ++chain->waits};
}

// All are marked first, because destroying one task's variables can call back another.
void Tasks::cancel() {
  const auto chains = std::exchange(running_, {});
  for (const auto& chain : chains) chain->cancelled = true;
  for (const auto& chain : chains) chain->cancel();
}

AwaitedChains::~AwaitedChains() {
  for (const auto& weak : chains)
    if (const auto chain = weak.lock()) chain->cancel();
}

}  // namespace cantle::io
