#include "lib/common/base/vector_state.h"

#include <gtest/gtest.h>

#include "cmd/respgate/rdb/format.h"
#include "lib/common/base/bytes.h"

#ifdef __x86_64__
#include <cpuid.h>

namespace cantle::respgate {
namespace {

// Whether the CPU reports that the upper halves of the YMM and ZMM registers are unused.
bool upper_halves_are_clear() {
  unsigned a = 0, b = 0, c = 0, d = 0;
  if (!__builtin_cpu_supports("avx") || __get_cpuid_count(0xd, 1, &a, &b, &c, &d) == 0 || (a & 4) == 0) return false;
  asm volatile("xgetbv" : "=a"(a), "=d"(d) : "c"(1));
  return (a & 0x44) == 0;
}

TEST(VectorState, checksums_leave_the_upper_halves_clear) {
  const std::string bytes(4096, 'x');
  if (__builtin_cpu_supports("avx")) asm volatile("vzeroupper");
  if (!upper_halves_are_clear()) GTEST_SKIP() << "the CPU does not report the state of its registers";
  (void)base::crc32c(bytes);
  EXPECT_TRUE(upper_halves_are_clear()) << "after crc32c";
  base::clear_vector_state();
  (void)rdb::crc64(bytes);
  EXPECT_TRUE(upper_halves_are_clear()) << "after crc64";
}

}  // namespace
}  // namespace cantle::respgate
#endif
