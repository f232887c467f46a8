#include "lib/store/index/lmdb/prefetcher.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

namespace cantle::store {
namespace {

constexpr auto kFaultSampleEvery = std::chrono::milliseconds(100);
constexpr auto kColdFaultInterval =
    std::chrono::milliseconds(4);  // a thread that faults more often is reading cold data
constexpr auto kColdFor = std::chrono::seconds(5);
constexpr uint32_t kHitsUntilWarm = 256;
constexpr int64_t kFaultBurst = 4;  // in one sample
constexpr auto kFaultingFor = std::chrono::minutes(1);
constexpr auto kPrefetchRestMin = std::chrono::seconds(10);
constexpr int kPrefetchRestFactor = 4;  // rest time / duration of the last pass
// The kernel limits one request to the device's readahead size, which is 128 KiB by default.
constexpr off_t kPrefetchRequest = off_t{128} << 10, kPrefetchWindow = off_t{4} << 20;

}  // namespace

uint64_t cgroup_memory_limit(const std::string& root) {
  constexpr uint64_t kUnlimited = uint64_t{1} << 60;  // v1 shows nearly 2^63
  uint64_t bytes = kUnlimited;
  std::ifstream cgroups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(cgroups, line);) {
    const bool v1 = line.contains(":memory:/");
    if (!v1 && !line.starts_with("0::/")) continue;
    std::filesystem::path dir = root + "/sys/fs";
    for (const auto& name : std::filesystem::path(v1 ? "cgroup/memory" : "cgroup") / line.substr(line.find('/') + 1)) {
      dir /= name;
      for (const char* file : {"memory.max", "memory.high", "memory.limit_in_bytes"})
        if (uint64_t limit = 0; std::ifstream(dir / file) >> limit) bytes = std::min(bytes, limit);
    }
  }
  return bytes == kUnlimited ? 0 : bytes;
}

uint64_t available_memory(const std::string& root) {
  uint64_t kib = 0;
  std::ifstream meminfo(root + "/proc/meminfo");
  for (std::string word; meminfo >> word;)
    if (word == "MemAvailable:") meminfo >> kib;
  const uint64_t limit = cgroup_memory_limit(root);
  return limit != 0 ? std::min(kib << 10, limit) : kib << 10;
}

void Prefetcher::check_faults() {
  thread_local Clock::time_point sampled;
  thread_local int64_t faults = 0;
  const auto now = Clock::now();
  if (now - sampled < kFaultSampleEvery) return;
  rusage usage{};
  if (::getrusage(RUSAGE_THREAD, &usage) != 0) return;
  if ((usage.ru_majflt - faults + static_cast<int64_t>(misses_.exchange(0))) * kColdFaultInterval >= now - sampled)
    start();
  // The first sample of a thread also counts the faults of its start, which errs on the safe side.
  if (usage.ru_majflt != faults) {
    last_fault_ = now;
    hits_ = 0;
    cold_ = true;
  }
  if (usage.ru_majflt - faults >= kFaultBurst && sampled != Clock::time_point{}) faulting_until_ = now + kFaultingFor;
  if (now - std::max(last_miss_.load(), last_fault_.load()) > kColdFor) cold_ = false;
  sampled = now;
  faults = usage.ru_majflt;
}

void Prefetcher::note_miss() {
  misses_++;
  last_miss_ = Clock::now();
  cold_ = true;
}

void Prefetcher::note_hit() {
  if (++hits_ % kHitsUntilWarm == 0 && Clock::now() - last_miss_.load() > kColdFor) cold_ = false;
}

void Prefetcher::start() {
  const std::lock_guard lock(start_mutex_);
  const auto began = Clock::now();
  if (began < next_pass_.load()) return;
  next_pass_ = Clock::time_point::max();
  thread_ = std::jthread([this, began](const std::stop_token& stop) {
    read_file(stop);
    const auto now = Clock::now();
    next_pass_ = now + std::max<Clock::duration>(kPrefetchRestMin, (now - began) * kPrefetchRestFactor);
  });
}

// Errors only end the pass: the read that needs the page reports them.
void Prefetcher::read_file(const std::stop_token& stop) const {
  const int fd = ::open(path_.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return;
  struct stat st {};
  if (::fstat(fd, &st) == 0 && static_cast<uint64_t>(st.st_size) <= budget()) {
    ::posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
    for (off_t at = 0; !stop.stop_requested() && (at = ::lseek(fd, at, SEEK_DATA)) >= 0;) {
      for (const off_t end = at + kPrefetchWindow; at < end; at += kPrefetchRequest)
        ::posix_fadvise(fd, at, kPrefetchRequest, POSIX_FADV_WILLNEED);
      // Wait for this window, to keep the disk queue short.
      if (char last = 0; ::pread(fd, &last, 1, at - 1) != 1) break;
    }
  }
  ::close(fd);
}

}  // namespace cantle::store
