// LeaderReads: serves txn.get (lib/common/model/messages/txn_get.h).
//
// Invariants
//   * All keys of a request are read within one call, so they show one instant, whatever their partitions.
//   * It answers only if the lease of each of those partitions still holds after the last key was read.
#pragma once

#include <string_view>

#include "cmd/partd/quorum.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd::txn {

class LeaderReads {
 public:
  LeaderReads(io::Loop& loop, store::Engine& engine, const QuorumRequests& quorum)
      : loop_(loop), engine_(engine), quorum_(quorum) {}

  // `loaded`: the request has already waited for the disk.
  void serve(std::string_view params, const rpc::Responder& responder, bool loaded = false);
  void report(model::StatusReply& reply) const;

 private:
  struct Part;
  struct Plan;
  Plan divide(const model::TxnGetRequest& request, const model::Metadata& map) const;
  Part find_part(const model::TxnGetRequest& request, std::string_view key, Plan& plan) const;
  bool waits_for_disk(const Plan& plan, std::string_view params, const rpc::Responder& responder);
  void answer(const model::TxnGetRequest& request, const Plan& plan, bool guarded, const rpc::Responder& responder);

  io::Loop& loop_;
  store::Engine& engine_;
  QuorumRequests quorum_;
  uint64_t keys_ = 0, unanswered_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::txn
