// Gets: answers clients' get requests from this replica, from several replicas, or by forwarding.
#pragma once

#include "cmd/partd/expiry/expiry.h"
#include "cmd/partd/repair/repair.h"
#include "cmd/partd/requests/parked_requests.h"
#include "cmd/partd/requests/peer_reads.h"
#include "cmd/partd/requests/read_budget.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class Gets {
 public:
  Gets(io::Loop& loop, store::Engine& engine, Peers& peers, const Tables& tables, ParkedRequests& parked,
       ReadBudget& budget, ValueBudget& values, const proto::PushServer& machine, Quorum& quorum, Repair& repair,
       Expiry& expiry)
      : loop_(loop),
        engine_(engine),
        peers_(peers),
        tables_(tables),
        parked_(parked),
        budget_(budget),
        values_(values),
        machine_(machine),
        quorum_(quorum),
        repair_(repair),
        expiry_(expiry) {}

  void add_handlers(rpc::Server& server);
  uint64_t count() const { return count_; }

 private:
  base::Error not_found(const model::Version& version) const;
  void serve_get(const rpc::Call& call, rpc::Responder responder);
  // `damaged`: the local read failed its checksum, so even level one asks the other replicas.
  void get(std::string_view params, rpc::Responder responder, bool parked, bool damaged = false);
  void get_here(const wire::GetView& request, const push::Where& where, std::string_view params,
                rpc::Responder responder);
  void get_many(const wire::GetView& request, const push::Where& where, std::string_view params,
                rpc::Responder responder);
  // Answers with the record that a read of a push table found. Confirms its expiry instead if it is due or `deleted`.
  void answer_with(std::string_view params, model::Level level, const store::Found& record,
                   const rpc::Responder& responder);

  io::Loop& loop_;
  store::Engine& engine_;
  Peers& peers_;
  const Tables& tables_;
  ParkedRequests& parked_;
  ReadBudget& budget_;
  ValueBudget& values_;
  const proto::PushServer& machine_;
  Quorum& quorum_;
  Repair& repair_;
  Expiry& expiry_;
  PeerReads peer_reads_{loop_, peers_.links()};
  std::string answer_;  // answers are built here
  uint64_t count_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
