// SyncRounds: on a host that is short of CPU, makes the event loop and the journal thread take turns.
//
// Normally the loop keeps working during a sync. Without a spare CPU that gains nothing, and every message costs a
// context switch and cold caches. While many writes are in progress, the loop then works in rounds:
//
//   1. poll the sockets twice more, so that more writes share the sync
//   2. close the leaders' batches and send all output
//   3. start the sync and sleep until it ends, for at most kSyncWaitMax
//
// Messages that arrive during the sync are then handled together. A slow sync suspends the rounds until a fast one.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <utility>

#include "cmd/partd/health/logic/cpu_shortage.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"

namespace cantle::partd {

constexpr base::Duration kSyncWaitMax = std::chrono::milliseconds(2);

class SyncRounds final : public io::Flushable {
 public:
  using Fn = std::function<void()>;

  // `cpu_wait` is Host::thread_cpu_wait().
  SyncRounds(io::Loop& loop, std::function<base::Duration()> cpu_wait) : loop_(loop), cpu_wait_(std::move(cpu_wait)) {}
  ~SyncRounds() { loop_.forget(*this); }
  SyncRounds(const SyncRounds&) = delete;
  SyncRounds& operator=(const SyncRounds&) = delete;

  // Steps 2 and 3. Outside a round, they call their argument at once. Otherwise it replaces the previous one.
  void close_batches(bool busy, Fn close);
  void start_sync(Fn start);
  bool in_sync_step() const { return step_ == Step::sync; }
  void sync_finished(base::Duration took) { fast_disk_ = took < kSyncWaitMax; }

 private:
  enum class Step : uint8_t { none, poll, close, sync };

  void begin_if_useful();
  void poll(int times);
  void flush() override;

  io::Loop& loop_;
  std::function<base::Duration()> cpu_wait_;
  proto::health::CpuShortage cpu_;
  bool fast_disk_ = false;
  base::Instant busy_until_{};
  Step step_ = Step::none;
  Fn close_, start_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
