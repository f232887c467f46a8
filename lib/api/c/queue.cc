// cantle_queue: the tags of ready futures, behind a descriptor that an event loop can poll.

#include <sys/eventfd.h>

#include <algorithm>
#include <deque>

#include "lib/api/c/future.h"
#include "lib/common/base/fd.h"

namespace cantle::capi {
namespace {

// Invariant: the descriptor is readable exactly while there are tags.
class TagQueue {
 public:
  int fd() const { return fd_.get(); }

  void push(uint64_t tag) {
    const std::lock_guard lock(mutex_);
    tags_.push_back(tag);
    if (tags_.size() == 1) eventfd_write(fd(), 1);
  }

  size_t take(uint64_t* out, size_t capacity) {
    const std::lock_guard lock(mutex_);
    const size_t count = std::min(capacity, tags_.size());
    std::copy_n(tags_.begin(), count, out);
    tags_.erase(tags_.begin(), tags_.begin() + static_cast<ptrdiff_t>(count));
    if (eventfd_t signals = 0; count != 0 && tags_.empty()) eventfd_read(fd(), &signals);
    return count;
  }

 private:
  const base::Fd fd_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex_;
  std::deque<uint64_t> tags_;
};

}  // namespace
}  // namespace cantle::capi

struct cantle_queue {
  // A forked child shares the descriptor, so it must not read or write it.
  bool usable() const { return !origin.inherited(); }

  std::shared_ptr<cantle::capi::TagQueue> tags = std::make_shared<cantle::capi::TagQueue>();
  cantle::api::Origin origin;
};

cantle_queue* cantle_queue_new(void) try {
  auto queue = std::make_unique<cantle_queue>();
  return queue->tags->fd() >= 0 ? queue.release() : nullptr;
} catch (const std::bad_alloc&) {
  return nullptr;
}

int cantle_queue_fd(const cantle_queue* queue) { return queue != nullptr ? queue->tags->fd() : -1; }

cantle_code cantle_queue_add(cantle_queue* queue, cantle_future* future, uint64_t tag) try {
  if (queue == nullptr || future == nullptr) return CANTLE_INVALID;
  if (!queue->usable()) return CANTLE_CANCELLED;
  const auto notify = [weak = std::weak_ptr(queue->tags), tag] {
    if (const auto tags = weak.lock()) tags->push(tag);
  };
  future->state ? future->state->on_ready(notify) : notify();
  return CANTLE_OK;
} catch (const std::bad_alloc&) {
  return CANTLE_OVERLOADED;
}

size_t cantle_queue_take(cantle_queue* queue, uint64_t* tags, size_t capacity) {
  return queue != nullptr && tags != nullptr && queue->usable() ? queue->tags->take(tags, capacity) : 0;
}

void cantle_queue_free(cantle_queue* queue) {
  if (queue != nullptr && queue->usable()) delete queue;
}
