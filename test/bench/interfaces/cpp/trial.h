// The data and the clock of one measurement, as in ../trial.py. ../jobs.py describes the jobs.
#pragma once

#include <atomic>
#include <chrono>
#include <ctime>
#include <functional>
#include <future>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using Pair = std::pair<std::string, std::string>;
using Pairs = std::vector<Pair>;

inline void check(bool condition) {
  if (!condition) throw std::runtime_error("wrong answer");
}

struct Trial {
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kEndless = SIZE_MAX, kWorkers = 8;

  std::string address, table, cursor, key;
  std::chrono::duration<double> limit{};
  Pairs records{}, fresh{}, found{};  // stored, in random order; not yet stored; read by the job
  size_t done = 0, timed_records = 0;
  double seconds = 0, cpu_seconds = 0;

  size_t size() const { return records.size(); }
  // The n-th group of records, counted from the start again after the last.
  static std::span<const Pair> group(const Pairs& all, size_t n, size_t each) {
    return std::span(all).subspan(n * each % all.size(), each);
  }

  // `work` returns the number of records that it handled.
  void timed(const std::function<size_t()>& work) {
    const auto cpu = std::clock();
    const auto began = Clock::now();
    timed_records = work();
    seconds = std::chrono::duration<double>(Clock::now() - began).count();
    cpu_seconds = static_cast<double>(std::clock() - cpu) / CLOCKS_PER_SEC;
    done += timed_records;
  }

  // Times work that handles every record once.
  void all(const std::function<void()>& work) {
    timed([&] {
      work();
      return size();
    });
  }

  // Calls step(0) to warm up, and then step(1) and so on, until the time limit or `steps`. A step is `each` records.
  void loop(size_t steps, size_t each, const std::function<void(size_t)>& step, size_t threads = 1) {
    step(0);
    done = each;
    std::atomic<size_t> next = 1;
    const auto deadline = Clock::now() + limit;
    const auto work = [&] {
      size_t count = 0;
      for (size_t n = 0; (count == 0 || Clock::now() < deadline) && (n = next++) < steps; count += each) step(n);
      return count;
    };
    timed([&] {
      std::vector<std::future<size_t>> others;
      while (others.size() + 1 < threads) others.push_back(std::async(std::launch::async, work));
      size_t count = work();
      for (auto& other : others) count += other.get();
      return count;
    });
  }
};

void run_cantle(const std::string& job, Trial& t);
void run_valkey(const std::string& job, Trial& t);
