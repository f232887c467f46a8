#include "lib/common/base/heap.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace cantle::base {
namespace {

TEST(Heap, a_release_returns_the_memory_of_freed_objects_of_every_size) {
  if (!can_release_heap()) GTEST_SKIP() << "sanitizers have their own allocator";
  constexpr size_t kSlack = size_t{2} << 20;
  const auto mapped = [] {
    return heap_property("generic.heap_size") - heap_property("tcmalloc.pageheap_unmapped_bytes");
  };
  release_heap();
  const size_t before = mapped();
  for (size_t size = 64; size < 200000; size += size / 4) {
    const std::vector<std::string> objects(kSlack / size, std::string(size, 'x'));
    ASSERT_EQ(objects.back().size(), size);
  }
  release_thread_cache();
  MallocExtension_ReleaseFreeMemory();
  ASSERT_GT(mapped(), before + (2 * kSlack));
  release_heap();
  EXPECT_LT(mapped(), before + kSlack);
}

}  // namespace
}  // namespace cantle::base
