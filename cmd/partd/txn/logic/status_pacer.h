// StatusPacer: limits the questions about old locks that go to a server whose transactions are merely slow.
//
// After the answer "pending", that server gets one question per interval. The limit ends two intervals after the last
// such answer, so the locks of a failed server are all checked at once.
#pragma once

#include <map>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::partd::txn {

class StatusPacer {
 public:
  explicit StatusPacer(base::Duration interval) : interval_(interval) {}

  void still_pending(const model::ServerId& server, base::Instant now) {
    slow_.try_emplace(server, Slow{now + interval_}).first->second.until = now + 2 * interval_;
  }

  // If it returns true, the caller asks.
  bool may_ask(const model::ServerId& server, base::Instant now) {
    const auto found = slow_.find(server);
    if (found == slow_.end()) return true;
    auto& slow = found->second;
    if (now < slow.next_question) return false;
    slow.next_question = now + interval_;
    if (now >= slow.until) slow_.erase(found);
    return true;
  }

 private:
  struct Slow {
    base::Instant next_question{}, until{};
  };

  base::Duration interval_;
  std::map<model::ServerId, Slow> slow_;
};

}  // namespace cantle::partd::txn
