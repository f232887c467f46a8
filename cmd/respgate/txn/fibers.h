// Fibers: the pool of fibers (lib/common/io/fiber.h) on which the gateway runs commands.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "lib/common/io/fiber.h"

namespace cantle::respgate {

// Each stack takes two memory mappings, and Linux allows a process 65530 by default.
constexpr size_t kFibersMax = 16384;

using Fiber = io::Fiber;

class Fibers {
 public:
  // A typical command touches a few pages of its stack. Lua's 200 nested C calls can take 2 MiB.
  explicit Fibers(size_t limit = kFibersMax)
      : pool_({.limit = limit, .idle = 512, .stack_bytes = size_t{4} << 20, .stopping = "the gateway is stopping"}) {}

  // As io::FiberPool::start(). overloaded: neither function is called.
  base::Status start(std::function<void(Fiber&)> body, const std::function<void()>& done) {
    if (pool_.start(std::move(body), done)) return base::ok();
    return base::fail(base::Code::overloaded, "the gateway cannot run more than " + std::to_string(pool_.size()) +
                                                  " commands at once; retry later, or add a gateway");
  }

 private:
  io::FiberPool pool_;
};

}  // namespace cantle::respgate
