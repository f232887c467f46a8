// await: the name under which the tools call io::sync_wait.
#pragma once

#include <functional>

#include "lib/common/io/sync_wait.h"

namespace cantle::client {

template <class T>
base::Result<T> await(io::Loop& loop, base::Duration limit,
                      const std::function<void(std::function<void(base::Result<T>)>)>& begin) {
  return io::sync_wait<T>(loop, limit, begin);
}

}  // namespace cantle::client
