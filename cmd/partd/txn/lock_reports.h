// LockReports: applies the limit on the locks of large transactions, here and on this server's peers.
//
// A follower cannot refuse locks, and each of its leaders sees only some of those that it holds. So a server that has
// many sends txn.full to its peers. From a threshold on, only the oldest transaction may take more. With a memory
// budget the threshold is half of the limit, which leaves the others time to release theirs before the oldest must
// wait.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/links.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/server.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd::txn {

struct LockReport {
  model::ServerId from;
  uint64_t above = 0;                           // the threshold or limit that the locks exceed, in bytes; 0: neither
  bool full = false;                            // they exceed the limit
  base::WallMs oldest_ms = 0;                   // the start of the oldest large transaction with locks on that server
  std::optional<model::AttemptId> oversized{};  // its locks alone exceed the limit
  CANTLE_FIELDS(from, above, full, oldest_ms, oversized)

  bool stops(base::WallMs started_ms) const { return above != 0 && (full || started_ms > oldest_ms); }
};

// `share` is MemoryPlan::large_locks.
inline LockReport make_lock_report(const store::TxnEntries& entries, const model::ServerId& self, base::Instant now,
                                   uint64_t share = UINT64_MAX) {
  const auto threshold = std::min<uint64_t>(model::kLargeTxnLockBytesMax, share / 2);
  const auto limit = std::min<uint64_t>(model::kLargeTxnLockBytesMax, share);
  if (!entries.live_large_bytes_exceed(threshold, now)) return {self};
  const bool full = entries.live_large_bytes_exceed(limit, now);
  const auto& [largest, bytes] = entries.largest_attempt();
  return {self, full ? limit : threshold, full, entries.oldest_large_ms(),
          full && bytes > limit ? std::optional(largest) : std::nullopt};
}

// Decides from this server's own locks and from the reports that it is given.
class LockLimit {
 public:
  LockLimit(io::Loop& loop, const store::TxnEntries& entries, model::ServerId self, uint64_t share = UINT64_MAX)
      : loop_(loop), entries_(entries), self_(std::move(self)), share_(share) {}

  LockReport own() const { return make_lock_report(entries_, self_, loop_.now(), share_); }
  void record(const LockReport& report) { received_[report.from] = {report, loop_.now() + kValidFor}; }
  void expire_reports() {
    std::erase_if(received_, [this](const auto& entry) { return loop_.now() >= entry.second.until; });
  }

  // Of the servers that have no room for this transaction's locks, the one with the oldest transaction.
  std::optional<LockReport> obstacle(base::WallMs started_ms) const {
    std::optional<LockReport> found;
    const auto consider = [&](const LockReport& report) {
      if (report.stops(started_ms) && (!found || report.oldest_ms < found->oldest_ms)) found = report;
    };
    consider(own());
    for (const auto& [peer, entry] : received_) consider(entry.report);
    return found;
  }

  // A server that can never hold this attempt's locks, because its budget is smaller than the coordinator's.
  std::optional<LockReport> too_small_for(const model::AttemptId& attempt) const {
    for (const auto& [peer, entry] : received_)
      if (entry.report.oversized == attempt) return entry.report;
    auto report = own();
    return report.oversized == attempt ? std::optional(std::move(report)) : std::nullopt;
  }

 private:
  static constexpr base::Duration kValidFor = std::chrono::seconds(2);
  struct Received {
    LockReport report;
    base::Instant until;
  };

  io::Loop& loop_;
  const store::TxnEntries& entries_;
  model::ServerId self_;
  uint64_t share_;
  std::map<model::ServerId, Received> received_;
};

// Exchanges the reports with the peers.
class LockReports : public LockLimit {
 public:
  LockReports(io::Loop& loop, Links& links, const store::TxnEntries& entries, model::ServerId self, uint64_t share)
      : LockLimit(loop, entries, std::move(self), share), links_(links) {}

  void add_handlers(rpc::Server& server) {
    server.handle_notify(kRpc.txn_full, [this](const rpc::Call& call) {
      if (const auto report = wire::decode<LockReport>(call.params); report && links_.up(report->from)) record(*report);
    });
  }

  // Call it many times within kValidFor. `peers` are the servers that share a partition with this one.
  void tick(const std::set<model::ServerId>& peers) {
    expire_reports();
    const auto report = own();
    if (!std::exchange(was_above_, report.above != 0) && report.above == 0) return;
    const auto bytes = wire::encode(report);
    for (const auto& peer : peers) links_.notify(peer, kRpc.txn_full, bytes);
  }

 private:
  Links& links_;
  bool was_above_ = false;
};

}  // namespace cantle::partd::txn
