// ReadRing: parallel page reads through io_uring, into a buffer that stays registered with the kernel.
//
// Compared with Linux AIO, this saves pinning each page and one system call for each batch. Uncached gets are
// CPU-bound, so that is worth keeping both.
//
// Threads: only the thread that acquired a ring may read with it; any may release it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

struct io_uring;

namespace cantle::store {

class ReadRing {
 public:
  // The calling thread's ring. Null if it is still held, if it has another size, or if the kernel refuses io_uring.
  static std::shared_ptr<ReadRing> acquire(size_t page_bytes, size_t pages_max);
  ~ReadRing();
  ReadRing(const ReadRing&) = delete;
  ReadRing& operator=(const ReadRing&) = delete;

  // Returns the pages one after another, or null if any read failed. They are valid until the next read or the release.
  const char* read(int fd, std::span<const uint64_t> pages);

 private:
  ReadRing(size_t page_bytes, size_t pages_max);
  void disable(const char* call, int error);

  size_t page_bytes_, pages_max_;
  char* buffer_;
  std::unique_ptr<io_uring> ring_;  // null if disabled
};

}  // namespace cantle::store
