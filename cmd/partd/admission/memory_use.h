// Measures this process's memory against its budget. Uses system calls, so only main() may refer to it.
#pragma once

#include <cstdint>

namespace cantle::partd {

// The bytes that the kernel cannot reclaim without swap: anonymous memory and page tables. Free heap memory is first
// returned to the system if the process has much of it or is short of memory.
uint64_t trim_and_measure_memory(uint64_t budget);

}  // namespace cantle::partd
