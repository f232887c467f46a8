#include "lib/store/index/lmdb/prefetcher.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>
#include <vector>

namespace cantle::store {
namespace {

class PrefetcherTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(mkdtemp(root.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(root); }
  void write(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(root + path).parent_path());
    std::ofstream(root + path) << text;
  }
  std::string root = ::testing::TempDir() + "prefetcher.XXXXXX";
};

TEST_F(PrefetcherTest, AvailableMemoryIsTheLowestLimit) {
  EXPECT_EQ(available_memory(root), 0U);
  write("/proc/meminfo", "MemTotal: 100 kB\nMemAvailable: 10 kB\nBuffers: 1 kB\n");
  write("/proc/self/cgroup", "1:cpu:/other\n0::/slice/unit\n");
  write("/sys/fs/cgroup/slice/unit/memory.max", "max\n");
  EXPECT_EQ(available_memory(root), 10240U);
  write("/sys/fs/cgroup/slice/unit/memory.high", "9000\n");
  EXPECT_EQ(available_memory(root), 9000U);
  write("/sys/fs/cgroup/memory.max", "8000\n");
  EXPECT_EQ(available_memory(root), 8000U);
}

TEST_F(PrefetcherTest, CgroupLimitOfVersion1) {
  write("/proc/self/cgroup", "4:memory:/a/b\n0::/\n");
  write("/sys/fs/cgroup/memory/a/b/memory.limit_in_bytes", "9223372036854771712\n");
  EXPECT_EQ(cgroup_memory_limit(root), 0U);
  write("/sys/fs/cgroup/memory/a/memory.limit_in_bytes", "7000\n");
  EXPECT_EQ(cgroup_memory_limit(root), 7000U);
}

TEST_F(PrefetcherTest, ReadsAColdFileIntoThePageCache) {
  constexpr size_t kBytes = size_t{9} << 20;
  write("/data", std::string(kBytes, 'x'));
  const int fd = ::open((root + "/data").c_str(), O_RDWR | O_CLOEXEC);
  ASSERT_TRUE(fd >= 0 && ::fdatasync(fd) == 0);
  ::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  void* map = ::mmap(nullptr, kBytes, PROT_READ, MAP_SHARED, fd, 0);
  std::vector<unsigned char> pages(kBytes / static_cast<size_t>(::getpagesize()));
  const auto mostly_cached = [&] {
    return ::mincore(map, kBytes, pages.data()) == 0 &&
           std::count(pages.begin(), pages.end(), 0) < std::ssize(pages) / 10;
  };
  Prefetcher prefetcher(root + "/data");
  for (int i = 0; i < 6000 && !mostly_cached(); i++) {
    prefetcher.start();
    ::usleep(10000);
  }
  EXPECT_TRUE(mostly_cached());
  ::munmap(map, kBytes);
  ::close(fd);
}

TEST_F(PrefetcherTest, HitsClearAFaultInAnotherFileButNotAMiss) {
  write("/other", "x");
  const int fd = ::open((root + "/other").c_str(), O_RDWR | O_CLOEXEC);
  ASSERT_TRUE(fd >= 0 && ::fdatasync(fd) == 0);
  ::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  void* map = ::mmap(nullptr, 1, PROT_READ, MAP_SHARED, fd, 0);
  Prefetcher prefetcher(root + "/data");
  std::thread([&] {  // a new thread is sampled at once
    EXPECT_EQ(*static_cast<const char*>(map), 'x');
    prefetcher.check_faults();
  })
      .join();
  ::munmap(map, 1);
  ::close(fd);
  if (!prefetcher.cold()) GTEST_SKIP() << "this file system keeps its page cache";
  for (int i = 0; i < 256; i++) prefetcher.note_hit();
  EXPECT_FALSE(prefetcher.cold());
  prefetcher.note_miss();
  for (int i = 0; i < 1000; i++) prefetcher.note_hit();
  EXPECT_TRUE(prefetcher.cold());
}

}  // namespace
}  // namespace cantle::store
