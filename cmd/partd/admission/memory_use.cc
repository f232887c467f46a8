#include "cmd/partd/admission/memory_use.h"

#include <cstdlib>
#include <fstream>
#include <string>

#include "cmd/partd/admission/logic/memory_plan.h"
#include "lib/common/base/heap.h"

namespace cantle::partd {
namespace {

uint64_t unreclaimable_bytes() {
  uint64_t kib = 0;
  std::ifstream status("/proc/self/status");
  for (std::string line; std::getline(status, line);)
    if (line.starts_with("RssAnon:") || line.starts_with("VmPTE:") || line.starts_with("VmSwap:"))
      kib += std::strtoull(line.c_str() + line.find(':') + 1, nullptr, 10);
  return kib << 10;
}

}  // namespace

uint64_t trim_and_measure_memory(uint64_t budget) {
  using proto::admission::MemoryPressure;
  const uint64_t used = unreclaimable_bytes();
  const bool short_of_memory = proto::admission::memory_pressure(used, budget) != MemoryPressure::none;
  if (!short_of_memory && base::heap_property("tcmalloc.pageheap_free_bytes") < budget / 8) return used;
  base::release_heap();
  return unreclaimable_bytes();
}

}  // namespace cantle::partd
