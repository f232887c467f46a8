// WaitingMarks: the tables whose backup mark (cmd/partd/marks) is waiting for a large transaction on this server.
//
// Such a mark fails at once, so that it pauses no other request, and its caller retries. Until it succeeds or the
// retries stop, only the large transactions that were already running may take locks.
#pragma once

#include <map>

#include "lib/common/base/time.h"
#include "lib/common/model/messages/txn_peer_messages.h"

namespace cantle::proto::txn {

class WaitingMarks {
 public:
  // `blocked`: the mark has found a lock of a large transaction.
  void tried(const model::TableUuid& table, bool blocked, base::Instant now, base::WallMs now_ms) {
    std::erase_if(marks_, [&](const auto& entry) { return !entry.second.waits(now); });
    if (blocked) marks_.try_emplace(table, Mark{now_ms}).first->second.blocked_at = now;
    if (const auto found = marks_.find(table); found != marks_.end()) found->second.tried_at = now;
  }
  void taken(const model::TableUuid& table) { marks_.erase(table); }

  bool refuses(const model::TxnPartRequest& prepare, base::Instant now) const {
    const auto found = marks_.find(prepare.table_uuid);
    return found != marks_.end() && found->second.waits(now) &&
           (!prepare.holds_locks || prepare.started_ms > found->second.since_ms);
  }

 private:
  static constexpr base::Duration kRetryGapMax = std::chrono::seconds(2);
  static constexpr base::Duration kUnblockedMax = std::chrono::seconds(20);  // it may be failing for another reason
  struct Mark {
    bool waits(base::Instant now) const { return now - tried_at < kRetryGapMax && now - blocked_at < kUnblockedMax; }

    base::WallMs since_ms = 0;
    base::Instant tried_at{}, blocked_at{};
  };

  std::map<model::TableUuid, Mark> marks_;
};

}  // namespace cantle::proto::txn
