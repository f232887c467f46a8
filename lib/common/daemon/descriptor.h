// Blocking reads and writes on descriptors that another process may have made non-blocking, such as stdin and stdout.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <functional>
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

// Sets what this thread calls, at least every 100 ms, while write_fully() or TextInput waits for a pipe, socket or
// terminal. Null: nothing. The action must not call either of them.
void while_blocked(std::function<void()> action);
// Calls that action until `fd` has the poll(2) `events`. False: there is no action, or `fd` never blocks.
bool act_until_ready(int fd, short events);

}  // namespace cantle::daemon
