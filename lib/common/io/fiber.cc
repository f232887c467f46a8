#include "lib/common/io/fiber.h"

#include <sys/mman.h>

#include <boost/context/fiber.hpp>
#include <utility>

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#elif defined(__SANITIZE_THREAD__)
#include <sanitizer/tsan_interface.h>
#endif

namespace cantle::io {

namespace {

constexpr size_t kFiberGuardBytes = size_t{64} << 10;

char* map_fiber_stack(size_t bytes) {
  void* low =
      mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
  if (low == MAP_FAILED) return nullptr;
  madvise(low, bytes, MADV_NOHUGEPAGE);
  if (mprotect(low, kFiberGuardBytes, PROT_NONE) == 0) return static_cast<char*>(low);
  munmap(low, bytes);
  return nullptr;
}

// A Boost stack allocator for a stack that its worker owns.
struct BorrowedStack {
  char* low;
  size_t bytes;

  boost::context::stack_context allocate() const {
    boost::context::stack_context stack;
    stack.size = bytes - kFiberGuardBytes;
    stack.sp = low + bytes;
    return stack;
  }
  void deallocate(boost::context::stack_context&) const {}
};

// Debian's build of Boost.Context does not tell the sanitizers about stack switches.
struct SanitizerHooks {
#if defined(__SANITIZE_ADDRESS__)
  template <class Jump>
  void enter(char* low, size_t bytes, const Jump& jump) {
    void* saved = nullptr;
    __sanitizer_start_switch_fiber(&saved, low, bytes);
    jump();
    __sanitizer_finish_switch_fiber(saved, nullptr, nullptr);
  }
  void entered() { __sanitizer_finish_switch_fiber(fake_stack, &caller_low, &caller_size); }
  void leaving() { __sanitizer_start_switch_fiber(&fake_stack, caller_low, caller_size); }
  void release(char* low, size_t bytes) { __asan_unpoison_memory_region(low, bytes); }

  void* fake_stack = nullptr;
  const void* caller_low = nullptr;
  size_t caller_size = 0;
#elif defined(__SANITIZE_THREAD__)
  template <class Jump>
  void enter(char*, size_t, const Jump& jump) {
    void* caller = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(own, 0);
    jump();
    __tsan_switch_to_fiber(caller, 0);
  }
  void entered() {}
  void leaving() {}
  void release(char*, size_t) { __tsan_destroy_fiber(own); }

  void* own = __tsan_create_fiber(0);
#else
  template <class Jump>
  void enter(char*, size_t, const Jump& jump) {
    jump();
  }
  void entered() {}
  void leaving() {}
  void release(char*, size_t) {}
#endif
};

}  // namespace

// A stack that runs one function after another.
class FiberPool::Worker final : public Fiber {
 public:
  Worker(FiberPool& pool, uint64_t id, char* stack)
      : pool_(pool), id_(id), stack_(stack), bytes_(pool.options_.stack_bytes) {
    stopping_ = pool.options_.stopping;
  }
  ~Worker() override {
    cancelled_ = true;
    enter();
    hooks_.release(stack_, bytes_);
    munmap(stack_, bytes_);
  }

  void run(std::function<void(Fiber&)> body, const std::function<void()>& done) {
    body_ = std::move(body);
    done_ = done;
    resume();
  }
  uint64_t id() const { return id_; }

 private:
  boost::context::fiber serve(boost::context::fiber&& caller) {
    caller_ = std::move(caller);
    hooks_.entered();
    while (!cancelled_) {
      body_(*this);
      body_ = nullptr;
      if (!cancelled_) suspend();
    }
    hooks_.leaving();
    return std::move(caller_);
  }

  void enter() {
    running_ = true;
    hooks_.enter(stack_, bytes_, [this] {
      if (!context_)
        context_ = {std::allocator_arg, BorrowedStack{stack_, bytes_}, std::bind_front(&Worker::serve, this)};
      context_ = std::move(context_).resume();
    });
    running_ = false;
  }

  void resume() override {
    enter();
    if (body_) return;
    const auto done = std::exchange(done_, nullptr);
    pool_.finished(*this);  // may destroy this
    done();
  }

  void suspend() override {
    hooks_.leaving();
    caller_ = std::move(caller_).resume();
    hooks_.entered();
  }

  FiberPool& pool_;
  const uint64_t id_;
  char* const stack_;
  const size_t bytes_;
  SanitizerHooks hooks_;
  boost::context::fiber context_, caller_;
  std::function<void(Fiber&)> body_;
  std::function<void()> done_;
};

FiberPool::FiberPool(const Options& options) : options_(options) {}
FiberPool::~FiberPool() = default;

bool FiberPool::start(std::function<void(Fiber&)> body, const std::function<void()>& done) {
  if (idle_.empty()) {
    char* stack = workers_.size() < options_.limit ? map_fiber_stack(options_.stack_bytes) : nullptr;
    if (stack == nullptr) return false;
    const auto id = next_id_++;
    idle_.push_back(workers_.emplace(id, std::make_unique<Worker>(*this, id, stack)).first->second.get());
  }
  auto* worker = idle_.back();
  idle_.pop_back();
  worker->run(std::move(body), done);
  return true;
}

void FiberPool::finished(Worker& worker) {
  if (idle_.size() < options_.idle)
    idle_.push_back(&worker);
  else
    workers_.erase(worker.id());
}

}  // namespace cantle::io
