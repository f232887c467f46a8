#include "lib/store/index/lmdb/direct_io.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <thread>

#include "lib/store/index/lmdb/page_probe.h"

namespace cantle::store {
namespace {

// The parameter allows io_uring.
class DirectIoTest : public ::testing::TestWithParam<bool> {
 protected:
  static constexpr size_t kPages = 2 * kDirectPagesMax;

  void SetUp() override {
    const int fd = ::mkstemp(path.data());
    if (fd < 0) FAIL() << "cannot create " << path;
    for (size_t i = 0; i < kPages * page; i++) content += static_cast<char>(i % 251);
    ASSERT_EQ(::write(fd, content.data(), content.size()), std::ssize(content));
    ::fsync(fd);
    ::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    map = static_cast<char*>(::mmap(nullptr, content.size(), PROT_READ, MAP_SHARED, fd, 0));
    ::madvise(map, content.size(), MADV_RANDOM);
    ::close(fd);
    if (PageProbe::resident(map, page)) GTEST_SKIP() << "this file system keeps its page cache";
  }
  void TearDown() override {
    ::munmap(map, content.size());
    ::unlink(path.c_str());
  }
  // Fetches a value from each of these pages, checks its bytes, and returns how many were copied.
  size_t copies(DirectIo& io, size_t first, size_t count, size_t bytes = 100) {
    constexpr size_t kOffset = 16;
    std::vector<std::string_view> values(count);
    for (size_t i = 0; i < count; i++) values[i] = {map + (first + i) * page + kOffset, bytes};
    std::string buffer;
    std::shared_ptr<ReadRing> ring;
    // While another reader holds the thread's ring, a fetch uses Linux AIO.
    const auto held = GetParam() ? nullptr : ReadRing::acquire(page, kDirectPagesMax);
    io.fetch(map, values, buffer, ring);
    size_t copied = 0;
    for (size_t i = 0; i < count; i++) {
      const size_t at = (first + i) * page + kOffset;
      EXPECT_EQ(values[i], content.substr(at, bytes)) << "page " << first + i;
      copied += values[i].data() == map + at ? 0 : 1;
    }
    return copied;
  }

  const size_t page = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  std::string path = ::testing::TempDir() + "direct.XXXXXX", content;
  char* map = nullptr;
};

TEST_P(DirectIoTest, a_page_enters_the_cache_at_its_second_miss) {
  DirectIo io(path, page, kPages * page);
  EXPECT_EQ(copies(io, 0, 8), 8U);
  EXPECT_FALSE(PageProbe::resident(map, page));
  EXPECT_EQ(copies(io, 0, 12), 4U);
  EXPECT_TRUE(PageProbe::resident(map, page));
}

TEST_P(DirectIoTest, misses_beyond_the_cache_budget_are_forgotten) {
  DirectIo io(path, page, 8 * page);
  EXPECT_EQ(copies(io, 0, 8), 8U);
  EXPECT_EQ(copies(io, 0, 8), 8U);
}

TEST_P(DirectIoTest, what_cannot_be_copied_is_read_through_the_map) {
  DirectIo io(path, page, kPages * page);
  EXPECT_EQ(copies(io, 0, 1, page), 0U);  // it spans two pages
  EXPECT_EQ(copies(io, 2, kDirectPagesMax + 4), kDirectPagesMax);
  testing::internal::CaptureStderr();
  DirectIo unavailable(path + ".missing", page, kPages * page);
  EXPECT_NE(testing::internal::GetCapturedStderr().find("direct-io-unavailable call=open"), std::string::npos);
  EXPECT_EQ(copies(unavailable, kPages - 4, 2), 0U);
  const auto empty = path + ".empty";  // every read of it is short
  ::close(::creat(empty.c_str(), 0600));
  DirectIo failing(empty, page, kPages * page);
  ::unlink(empty.c_str());
  EXPECT_EQ(copies(failing, kPages - 2, 2), 0U);
}

// As on a kernel with 64 KiB pages.
TEST_P(DirectIoTest, index_pages_may_be_smaller_than_those_of_the_kernel) {
  const char* second_half = map + page / 2;
  EXPECT_FALSE(PageProbe::resident(second_half, page / 2));
  EXPECT_TRUE(PageProbe::prefetch(second_half, page / 2));
  for (int i = 0; i < 6000 && !PageProbe::resident(second_half, page / 2); i++) ::usleep(10000);
  EXPECT_TRUE(PageProbe::resident(second_half, page / 2));
}

TEST_P(DirectIoTest, a_fetch_does_not_overwrite_the_copies_of_another_reader) {
  DirectIo io(path, page, kPages * page);
  std::string_view held(map, page);
  std::string buffer;
  std::shared_ptr<ReadRing> ring;
  io.fetch(map, {&held, 1}, buffer, ring);
  ASSERT_NE(held.data(), map);
  EXPECT_EQ(copies(io, 1, 8), 8U);
  EXPECT_EQ(held, content.substr(0, page));
}

// As in a container. The filter applies to one thread.
TEST_P(DirectIoTest, reads_stay_direct_if_a_system_call_filter_denies_io_uring) {
  DirectIo io(path, page, kPages * page);
  size_t first = 0;
  for (const uint32_t call : {SYS_io_uring_setup, SYS_io_uring_register, SYS_io_uring_enter})
    std::thread([&] {
      std::array<sock_filter, 4> rules{{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                                        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
                                        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
                                        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}};
      const sock_fprog filter{rules.size(), rules.data()};
      if (::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0)
        GTEST_SKIP() << "this kernel has no seccomp filters";
      copies(io, first, 4);  // may go through the map
      EXPECT_EQ(copies(io, first + 4, 4), 4U) << "system call " << call;
      first += 8;
    }).join();
}

INSTANTIATE_TEST_SUITE_P(WithRing, DirectIoTest, ::testing::Bool());

}  // namespace
}  // namespace cantle::store
