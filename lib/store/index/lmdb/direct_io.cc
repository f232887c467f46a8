#include "lib/store/index/lmdb/direct_io.h"

#include <fcntl.h>
#include <libaio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/store/index/lmdb/page_probe.h"

namespace cantle::store {
namespace {

// The table of misses takes 128 KiB to 8 MiB, and is at most an eighth full.
constexpr uint64_t kMissBitsMin = uint64_t{1} << 20, kMissesRememberedMax = uint64_t{1} << 23;

void report_unavailable(const char* call, int error) {
  base::log(base::Level::notice, "direct-io-unavailable",
            {{"call", call}, {"error", std::generic_category().message(error)}, {"effect", "gets use the page cache"}});
}

// Each thread has its own, so that it receives only its own completions.
struct AioContext {
  io_context_t id = nullptr;  // null if the kernel refuses
  AioContext() {
    if (const int status = io_setup(kDirectPagesMax, &id); status < 0) report_unavailable("io_setup", -status);
  }
  ~AioContext() {
    if (id != nullptr) io_destroy(id);
  }
  AioContext(const AioContext&) = delete;
  AioContext& operator=(const AioContext&) = delete;
};

io_context_t aio_context() {
  thread_local const AioContext context;
  return context.id;
}

}  // namespace

DirectIo::DirectIo(const std::string& path, size_t page_bytes, uint64_t cache_bytes)
    : fd_(::open(path.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC)),
      page_bytes_(page_bytes),
      misses_max_(std::clamp<uint64_t>(cache_bytes / page_bytes, 1, kMissesRememberedMax)) {
  if (fd_.get() < 0) report_unavailable("open", errno);
}

bool DirectIo::fetch(const char* map, std::span<std::string_view> values, std::string& buffer,
                     std::shared_ptr<ReadRing>& ring) {
  std::vector<uint64_t> pages;
  std::vector<std::string_view*> copied;
  pages.reserve(values.size());
  copied.reserve(values.size());
  bool any = false;
  for (auto& value : values) {
    if (value.empty() || seems_resident(value.data())) continue;
    any = true;
    const auto at = static_cast<uint64_t>(value.data() - map);
    if (at % page_bytes_ + value.size() > page_bytes_ || pages.size() == kDirectPagesMax || admit(at / page_bytes_)) {
      PageProbe::prefetch(value.data(), page_bytes_);
      continue;
    }
    pages.push_back(at / page_bytes_);
    copied.push_back(&value);
  }
  if (pages.empty()) return any;
  ring.reset();
  ring = ReadRing::acquire(page_bytes_, kDirectPagesMax);
  const char* page = ring ? ring->read(fd_.get(), pages) : read(pages, buffer);
  if (page == nullptr) return true;  // the read through the map meets the same error, and reports it
  for (auto* value : copied) {
    *value = {page + (value->data() - map) % page_bytes_, value->size()};
    page += page_bytes_;
  }
  return true;
}

// A check is a system call, and pays off only if it often saves a read. Otherwise most pages are assumed to be missing.
// Threads may lose each other's updates of the score.
bool DirectIo::seems_resident(const char* address) {
  constexpr int kScoreToSkip = 16, kHitWeight = 4;
  constexpr uint32_t kCheckOneIn = 64;
  const int score = miss_score_;
  if (score >= kScoreToSkip && ++pages_seen_ % kCheckOneIn != 0) return false;
  const bool resident = PageProbe::resident(address, page_bytes_);
  miss_score_ = std::clamp(resident ? score - kHitWeight : score + 1, 0, 2 * kScoreToSkip);
  return resident;
}

bool DirectIo::admit(uint64_t page) {
  if (fd_.get() < 0 || aio_context() == nullptr) return true;
  const std::lock_guard lock(mutex_);
  if (misses_ == 0) missed_.assign(std::max(kMissBitsMin, 8 * misses_max_), false);
  auto missed = missed_[page % missed_.size()];
  if (missed) return true;
  missed = true;
  misses_ = (misses_ + 1) % misses_max_;
  return false;
}

const char* DirectIo::read(std::span<const uint64_t> pages, std::string& storage) const {
  storage.resize((kDirectPagesMax + 1) * page_bytes_);
  char* buffer = storage.data() + page_bytes_ - reinterpret_cast<uintptr_t>(storage.data()) % page_bytes_;
  std::array<iocb, kDirectPagesMax> requests{};
  std::array<iocb*, kDirectPagesMax> pointers{};
  for (size_t i = 0; i < pages.size(); i++) {
    pointers[i] = &requests[i];
    io_prep_pread(pointers[i], fd_.get(), buffer + i * page_bytes_, page_bytes_,
                  static_cast<off_t>(pages[i] * page_bytes_));
  }
  int running = io_submit(aio_context(), std::ssize(pages), pointers.data());
  bool intact = running == std::ssize(pages);
  // The kernel writes into the buffer until the last read has ended. Like a page fault, this cannot time out.
  for (std::array<io_event, kDirectPagesMax> events{}; running > 0;) {
    const int ended = io_getevents(aio_context(), running, running, events.data(), nullptr);
    if (ended == -EINTR) continue;
    CHECK(ended >= 0);
    for (const auto& event : std::span(events).first(ended)) intact = intact && event.res == page_bytes_;
    running -= ended;
  }
  return intact ? buffer : nullptr;
}

}  // namespace cantle::store
