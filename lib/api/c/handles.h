// What the handles of the C interface share.
#pragma once

#include <atomic>
#include <memory>
#include <new>

#include "lib/api/c/arguments.h"
#include "lib/api/c/future.h"
#include "lib/api/io_thread.h"
#include "lib/api/option_names.h"

namespace cantle::capi {

// A handle is created even if its arguments are wrong, and then reports that to each request.
struct Handle {
  // A forked child keeps the memory of such a handle, because the parent's threads may have been changing it.
  bool inherited() const { return thread && thread->inherited(); }

  std::shared_ptr<api::IoThread> thread;  // set if there is no error
  std::optional<Error> error;
};

template <class H, class Initialize>
H* new_handle(const Initialize& initialize) noexcept {
  try {
    auto handle = std::make_unique<H>();
    try {
      initialize(*handle);
    } catch (const Exception& refusal) {
      handle->thread.reset();
      handle->error =
          Error{refusal.code(), api::translate_options(refusal.what(), api::Interface::cpp, api::Interface::c)};
    }
    return handle.release();
  } catch (const std::bad_alloc&) {
    return nullptr;
  }
}

// Throws Exception unless the handle can take a request.
template <class H>
H& usable(H* handle) {
  if (const auto& error = required(handle, H::kName).error) throw Exception(*error);
  if (handle->inherited()) throw Exception(api::forked_error());
  return *handle;
}

// Calls finish(*handle) first, if the handle is usable.
template <class H, class Finish>
void free_handle(H* handle, const Finish& finish) noexcept {
  if (handle == nullptr || handle->inherited()) return;
  if (handle->thread) finish(*handle);
  delete handle;
}

}  // namespace cantle::capi

struct cantle_client : cantle::capi::Handle {
  static constexpr const char* kName = "the client";
  cantle::Duration timeout{0};
  std::atomic<uint64_t> last_id = 0;  // of its scanners, watches and locks
};
