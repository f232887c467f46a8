// KeyMonitor: tells the wait queue about writes that did not go through this gateway.
//
// Each awaited key has a watch on its leader, narrowed to that key. A key is covered while the watch is waiting for a
// change from the version that the waiters saw. Covered keys are polled once a second, in case a watch hangs, and all
// others every kKeyPollInterval. Polls use one request per partition, so that an outage delays only its own keys.
//
// A watch outlives its waiters briefly, because a worker soon blocks again, but sends no request without one.
// It does not use client::Watch, which delivers every change and fetches its own map.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cmd/respgate/blocking/logic/wait_queue.h"
#include "cmd/respgate/server/table.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"

namespace cantle::respgate {

class KeyMonitor {
 public:
  using TableOf = std::function<const Table&(WaitQueue::Ticket)>;

  // `on_report` is called from the loop, after it has updated the queue.
  KeyMonitor(io::Loop& loop, WaitQueue& queue, TableOf table_of, std::function<void()> on_report)
      : loop_(loop), queue_(queue), table_of_(std::move(table_of)), on_report_(std::move(on_report)) {}

  // Call it whenever a waiter has found nothing. `seen` is empty if its keys are unknown.
  void awaited(const WaitQueue::Versions& seen);

 private:
  struct Watched;
  using WatchedPtr = std::shared_ptr<Watched>;

  WatchedPtr watch_of(const std::string& key) const;
  bool is_covered(const std::string& key) const;
  void cover(const std::string& key);
  bool renew(const WatchedPtr& watch);
  void on_reply(Watched& watch, const base::Result<std::string_view>& bytes);
  void review();

  void poll_soon();
  void poll();
  size_t poll_by_partition(std::vector<std::pair<std::string, WaitQueue::Ticket>> keys);
  void poll_keys(const Table& table, const std::vector<std::string>& keys);

  io::Loop& loop_;
  WaitQueue& queue_;
  TableOf table_of_;
  std::function<void()> on_report_;
  std::map<std::string, WatchedPtr> watches_;
  uint64_t last_watch_id_ = 0;
  std::set<std::string> polling_;
  bool poll_all_ = false;
  io::Timer poll_timer_{loop_, [this] { poll(); }};
  io::Timer review_timer_{loop_, [this] { review(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
