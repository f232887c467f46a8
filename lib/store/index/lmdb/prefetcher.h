// Prefetcher: reads a cold index file into the page cache in the background.
//
// LMDB reads one page per fault, and each fault blocks the event loop or the index writer. After a restart, or after
// the kernel has reclaimed idle pages, one sequential pass is much faster than waiting for random reads to warm it.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

namespace cantle::store {

// The lowest memory limit of this process's cgroups, v1 or v2; 0 if there is none. `root` is prefixed to /proc and
// /sys.
uint64_t cgroup_memory_limit(const std::string& root = "");
// MemAvailable, or that limit if it is less.
uint64_t available_memory(const std::string& root = "");

class Prefetcher {
 public:
  // `budget`: the largest file to read; 0: half of the available memory.
  explicit Prefetcher(std::string path, uint64_t budget = 0) : path_(std::move(path)), budget_(budget) {}

  // Calls start() if the calling thread has been waiting for pages. Cheap enough to call for every transaction.
  void check_faults();
  // Starts a pass, unless one ran recently or the file is larger than the budget.
  void start();
  // A page was not in memory. cold() is then true until check_faults() finds that some seconds have passed.
  void note_miss();
  // A page was in memory. A page fault also sets cold(), but it may have been in another file, such as the program's.
  // So enough hits without a miss clear it again.
  void note_hit();
  bool cold() const { return cold_.load(std::memory_order_relaxed); }
  // True for a minute after a thread had a burst of page faults.
  bool faulting() const { return Clock::now() < faulting_until_.load(); }
  uint64_t budget() const { return budget_ != 0 ? budget_ : available_memory() / 2; }

 private:
  using Clock = std::chrono::steady_clock;
  void read_file(const std::stop_token& stop) const;

  std::string path_;
  uint64_t budget_;
  std::atomic<bool> cold_{false};
  std::atomic<Clock::time_point> last_miss_{}, last_fault_{}, faulting_until_{};
  std::atomic<uint32_t> hits_{0};    // since the last fault
  std::atomic<uint64_t> misses_{0};  // since the last sample of any thread
  std::mutex start_mutex_;
  std::atomic<Clock::time_point> next_pass_{};
  std::jthread thread_;
};

}  // namespace cantle::store
