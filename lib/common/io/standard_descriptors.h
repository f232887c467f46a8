// Keeps files and sockets out of descriptors 0, 1 and 2 when the process was started with those closed. Otherwise
// output could go into a socket or a data file, and libuv aborts when it closes one of them.
#pragma once

#include <fcntl.h>
#include <unistd.h>

namespace cantle::io {

// The placeholders behave like closed descriptors: reads and writes fail with EBADF, and exec closes them.
inline void reserve_standard_descriptors() {
  for (;;) {
    int fd = ::open("/dev/null", O_PATH | O_CLOEXEC);
    if (fd < 0) fd = ::open("/", O_PATH | O_CLOEXEC);
    if (fd > STDERR_FILENO) ::close(fd);
    if (fd < 0 || fd > STDERR_FILENO) return;
  }
}

}  // namespace cantle::io
