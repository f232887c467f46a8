#include "lib/store/index/lmdb/read_ring.h"

#include <liburing.h>
#include <pthread.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <system_error>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"

namespace cantle::store {

std::shared_ptr<ReadRing> ReadRing::acquire(size_t page_bytes, size_t pages_max) {
  thread_local std::shared_ptr<ReadRing> own;
  // A child process would share the queues with its parent.
  [[maybe_unused]] static const int registered = ::pthread_atfork(nullptr, nullptr, [] { own.reset(); });
  if (!own) own.reset(new ReadRing(page_bytes, pages_max));
  const bool fits = own->page_bytes_ == page_bytes && own->pages_max_ == pages_max;
  return own->ring_ && fits && own.use_count() == 1 ? own : nullptr;
}

ReadRing::ReadRing(size_t page_bytes, size_t pages_max)
    : page_bytes_(page_bytes),
      pages_max_(pages_max),
      buffer_(static_cast<char*>(std::aligned_alloc(page_bytes, page_bytes * pages_max))) {
  CHECK(buffer_ != nullptr);
  auto ring = std::make_unique<io_uring>();
  constexpr unsigned kFlags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN;
  if (const int status = io_uring_queue_init(static_cast<unsigned>(pages_max), ring.get(), kFlags); status < 0) {
    disable("io_uring_setup", -status);
    return;
  }
  ring_ = std::move(ring);
  const iovec whole{buffer_, page_bytes * pages_max};
  if (const int status = io_uring_register_buffers(ring_.get(), &whole, 1); status < 0)
    disable("io_uring_register", -status);
}

ReadRing::~ReadRing() {
  if (ring_) io_uring_queue_exit(ring_.get());
  std::free(buffer_);
}

void ReadRing::disable(const char* call, int error) {
  if (ring_) io_uring_queue_exit(ring_.get());
  ring_.reset();
  if (static std::atomic_flag logged; !logged.test_and_set())
    base::log(base::Level::info, "io-uring-unavailable",
              {{"call", call}, {"error", std::generic_category().message(error)}, {"effect", "gets use Linux AIO"}});
}

const char* ReadRing::read(int fd, std::span<const uint64_t> pages) {
  CHECK(pages.size() <= pages_max_);
  if (!ring_) return nullptr;
  const auto count = static_cast<int>(pages.size()), bytes = static_cast<int>(page_bytes_);
  for (size_t i = 0; i < pages.size(); i++)
    io_uring_prep_read_fixed(io_uring_get_sqe(ring_.get()), fd, buffer_ + i * page_bytes_, bytes,
                             pages[i] * page_bytes_, 0);
  const int submitted = io_uring_submit_and_wait(ring_.get(), count);
  bool intact = submitted == count;
  // The kernel writes into the buffer until the last read has ended. Like a page fault, this cannot time out.
  for (int running = submitted; running > 0;) {
    io_uring_cqe* ended = nullptr;
    const int status = io_uring_wait_cqe(ring_.get(), &ended);
    if (status == -EINTR || status == -EAGAIN) continue;
    CHECK(status == 0);
    intact = intact && ended->res == bytes;
    io_uring_cqe_seen(ring_.get(), ended);
    running--;
  }
  // The remaining requests must not start with the next batch.
  if (submitted != count) disable("io_uring_enter", submitted < 0 ? -submitted : EAGAIN);
  return intact ? buffer_ : nullptr;
}

}  // namespace cantle::store
