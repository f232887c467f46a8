// Disk blocks for files that are mapped into memory. On a full disk, touching a page that has none raises SIGBUS.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

namespace cantle::base {

// Fills the holes of the file, and allocates at least `bytes` from its start. It changes neither the size nor the
// contents, so other processes may have the file mapped. Returns 0 or an errno value.
inline int allocate_blocks(int fd, off_t bytes) {
  struct stat st {};
  if (::fstat(fd, &st) != 0) return errno;
  bytes = std::max(bytes, st.st_size);
  // A full XFS refuses the call even if the file needs no more blocks.
  if (st.st_blocks * S_BLKSIZE >= bytes) return 0;
  while (::fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, bytes) != 0)
    if (errno != EINTR) return errno == EOPNOTSUPP || errno == ENOSYS ? 0 : errno;
  return 0;
}

}  // namespace cantle::base
