// FileRange: bytes of an open file that a connection sends with sendfile(2).
//
// They should be in the page cache, or the loop waits for the disk. The kernel reads them late, so the receiver has to
// verify bytes that may change meanwhile.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

namespace cantle::io {

struct FileRange {
  std::shared_ptr<const void> owner;  // keeps the descriptor open
  int descriptor = -1;
  uint64_t offset = 0;
  size_t size = 0;
};

}  // namespace cantle::io
