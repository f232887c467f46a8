// Blocking reads and writes on descriptors that another process may have made non-blocking, such as stdin and stdout.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::daemon {

// Writes all bytes, waiting for a slow reader. Returns 0 or an errno value.
int write_fully(int fd, std::string_view bytes);

// As read(2), but waits for data and retries after a signal.
ssize_t read_waiting(int fd, char* buffer, size_t size);
// All bytes up to the end of the input. Errors start with `name`. too_large: there are more than `limit`.
base::Result<std::string> read_fully(int fd, const std::string& name, size_t limit);

}  // namespace cantle::daemon
