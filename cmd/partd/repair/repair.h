// Repair: partd's entry point to damage repair, anti-entropy and scrubbing.
//
//   if (store::is_record_damage(error)) repair.retry(partition, range, responder, [=] { ...run the request again... });
//
// A request that is run again passes all its checks again, so repair never changes its consistency level.
// Ownership: destroy it before its parts. Threads: the loop's.
#pragma once

#include <set>

#include "cmd/partd/repair/scrubber.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class Repair {
 public:
  Repair(const RepairParts& parts, repair::ScrubOptions options);

  void add_handlers(rpc::Server& server);
  // Repairs the damage that a read of `range` met and calls `again`, or fails the request with the reason.
  void retry(const model::PartitionId& partition, const model::Interval& range, const rpc::Responder& responder,
             std::function<void()> again);
  void retry_key(const model::PartitionId& partition, std::string_view key, const rpc::Responder& responder,
                 std::function<void()> again) {
    retry(partition, {std::string(key), std::string(key) + '\0'}, responder, std::move(again));
  }
  // Copies what the peers have in the page that starts at `key`. Ignored while this replica or too many others are
  // doing so; call it again if the key is still missing.
  void fetch_missing(const model::PartitionId& partition, const std::string& key);
  void report(model::StatusReply& status) const;

 private:
  void serve_check(const model::RepairCheck& request, const rpc::Reply<model::RepairCheckReply>& responder);

  ReplicaAccess access_;
  DamageRepairer damage_;
  PageChecker checker_;
  Scrubber scrubber_;
  size_t checks_ = 0;
  std::set<model::PartitionId> fetching_;
};

}  // namespace cantle::partd
