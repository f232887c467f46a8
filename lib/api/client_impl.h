// The state of a public Client.
#pragma once

#include <atomic>
#include <memory>

#include "lib/api/cantle/client.h"
#include "lib/api/io_thread.h"

namespace cantle {
inline namespace v0 {

struct Client::Impl {
  std::shared_ptr<api::IoThread> thread;
  std::atomic<uint64_t> last_watch = 0, last_lock = 0;
  Duration timeout{0};
};

}  // namespace v0
}  // namespace cantle
