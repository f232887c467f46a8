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

// MemAvailable, or the lowest cgroup v2 limit of this process if that is less. `root` is prefixed to /proc and /sys.
uint64_t available_memory(const std::string& root = "");

class Prefetcher {
 public:
  explicit Prefetcher(std::string path) : path_(std::move(path)) {}

  // Calls start() if the calling thread has been waiting for pages. Cheap enough to call for every transaction.
  void check_faults();
  // Starts a pass, unless one ran recently or the file is larger than half of the available memory.
  void start();

 private:
  using Clock = std::chrono::steady_clock;
  void read_file(const std::stop_token& stop) const;

  std::string path_;
  std::mutex start_mutex_;
  std::atomic<Clock::time_point> next_pass_{};
  std::jthread thread_;
};

}  // namespace cantle::store
