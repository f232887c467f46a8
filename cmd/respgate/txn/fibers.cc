#include "cmd/respgate/txn/fibers.h"

#include <sys/mman.h>

#include <boost/context/fiber.hpp>
#include <utility>

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#elif defined(__SANITIZE_THREAD__)
#include <sanitizer/tsan_interface.h>
#endif

namespace cantle::respgate {

namespace {

// Address space, of which a typical command touches a few pages. Lua's 200 nested C calls can take 2 MiB.
constexpr size_t kFiberStackBytes = size_t{4} << 20;
constexpr size_t kFiberGuardBytes = size_t{64} << 10;
constexpr size_t kIdleFibersMax = 512;

char* map_fiber_stack() {
  void* low = mmap(nullptr, kFiberStackBytes, PROT_READ | PROT_WRITE,
                   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
  if (low == MAP_FAILED) return nullptr;
  madvise(low, kFiberStackBytes, MADV_NOHUGEPAGE);
  if (mprotect(low, kFiberGuardBytes, PROT_NONE) == 0) return static_cast<char*>(low);
  munmap(low, kFiberStackBytes);
  return nullptr;
}

// A Boost stack allocator for a stack that its worker owns.
struct BorrowedStack {
  char* low;

  boost::context::stack_context allocate() const {
    boost::context::stack_context stack;
    stack.size = kFiberStackBytes - kFiberGuardBytes;
    stack.sp = low + kFiberStackBytes;
    return stack;
  }
  void deallocate(boost::context::stack_context&) const {}
};

// Debian's build of Boost.Context does not tell the sanitizers about stack switches.
struct SanitizerHooks {
#if defined(__SANITIZE_ADDRESS__)
  template <class Jump>
  void enter(char* low, const Jump& jump) {
    void* saved = nullptr;
    __sanitizer_start_switch_fiber(&saved, low, kFiberStackBytes);
    jump();
    __sanitizer_finish_switch_fiber(saved, nullptr, nullptr);
  }
  void entered() { __sanitizer_finish_switch_fiber(fake_stack, &caller_low, &caller_size); }
  void leaving() { __sanitizer_start_switch_fiber(&fake_stack, caller_low, caller_size); }
  void release(char* low) { __asan_unpoison_memory_region(low, kFiberStackBytes); }

  void* fake_stack = nullptr;
  const void* caller_low = nullptr;
  size_t caller_size = 0;
#elif defined(__SANITIZE_THREAD__)
  template <class Jump>
  void enter(char*, const Jump& jump) {
    void* caller = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(own, 0);
    jump();
    __tsan_switch_to_fiber(caller, 0);
  }
  void entered() {}
  void leaving() {}
  void release(char*) { __tsan_destroy_fiber(own); }

  void* own = __tsan_create_fiber(0);
#else
  template <class Jump>
  void enter(char*, const Jump& jump) {
    jump();
  }
  void entered() {}
  void leaving() {}
  void release(char*) {}
#endif
};

}  // namespace

// A stack that runs one function after another.
class Fibers::Worker final : public Fiber {
 public:
  Worker(Fibers& pool, uint64_t id, char* stack) : pool_(pool), id_(id), stack_(stack) {}
  ~Worker() override {
    cancelled_ = true;
    enter();
    hooks_.release(stack_);
    munmap(stack_, kFiberStackBytes);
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
    hooks_.enter(stack_, [this] {
      if (!context_) context_ = {std::allocator_arg, BorrowedStack{stack_}, std::bind_front(&Worker::serve, this)};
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

  Fibers& pool_;
  const uint64_t id_;
  char* const stack_;
  SanitizerHooks hooks_;
  boost::context::fiber context_, caller_;
  std::function<void(Fiber&)> body_;
  std::function<void()> done_;
};

Fibers::Fibers(size_t limit) : limit_(limit) {}
Fibers::~Fibers() = default;

base::Status Fibers::start(std::function<void(Fiber&)> body, const std::function<void()>& done) {
  if (idle_.empty()) {
    char* stack = workers_.size() < limit_ ? map_fiber_stack() : nullptr;
    if (stack == nullptr)
      return base::fail(base::Code::overloaded, "the gateway cannot run more than " + std::to_string(workers_.size()) +
                                                    " commands at once; retry later, or add a gateway");
    const auto id = next_id_++;
    idle_.push_back(workers_.emplace(id, std::make_unique<Worker>(*this, id, stack)).first->second.get());
  }
  auto* worker = idle_.back();
  idle_.pop_back();
  worker->run(std::move(body), done);
  return base::ok();
}

void Fibers::finished(Worker& worker) {
  if (idle_.size() < kIdleFibersMax)
    idle_.push_back(&worker);
  else
    workers_.erase(worker.id());
}

}  // namespace cantle::respgate
