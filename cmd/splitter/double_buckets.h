// splitter double: doubles the bucket count of a hash table.
#pragma once

#include <string>

#include "lib/common/daemon/app.h"

namespace cantle::splitter {

struct DoubleFlags {
  std::string table, timeout = "1h";
  uint32_t buckets = 0;  // the target; 0: twice the current count
  bool dry_run = false, progress = false;
};

base::Result<int> double_buckets(const daemon::GlobalFlags& global, DoubleFlags flags);

}  // namespace cantle::splitter
