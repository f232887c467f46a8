// File::reserve() for simulated disks. It goes through write(), so their faults apply.
#pragma once

#include <string>

#include "lib/store/disk/disk.h"

namespace cantle::store {

inline base::Status append_zeros(File& file, uint64_t size) {
  TRY_ASSIGN(const uint64_t present, file.size());
  const std::string zeros(size_t{1} << 20, '\0');
  for (uint64_t at = present; at < size; at += zeros.size())
    TRY(file.write(at, std::string_view(zeros).substr(0, size - at)));
  return base::ok();
}

}  // namespace cantle::store
