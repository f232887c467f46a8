// Transactions: assembles the parts that run transactions in one partd. A part uses only those listed before it.
//
//   LockReports    which servers hold too many locks of large transactions
//   Participant    steps on the partitions that this server leads
//   PartServer     serves the requests between the partitions of a transaction
//   PeerCalls      sends them
//   Resolver       finishes committed transactions
//   LockChecker    finds locks whose transaction has ended
//   Coordinators   clients' requests
//   LeaderReads    clients' reads without a coordinator
#pragma once

#include "cmd/partd/txn/coordinators.h"
#include "cmd/partd/txn/leader_reads.h"
#include "cmd/partd/txn/lock_checker.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

class Transactions {
 public:
  Transactions(io::Loop& loop, Storage& storage, MapTracker& maps, const Tables& tables, ParkedRequests& parked,
               Quorum& quorum, const txn::GrowthCheck& check_growth = nullptr);

  void add_handlers(rpc::Server& server);
  void serve(std::string_view method, std::string_view params, const rpc::Responder& responder);
  void tick();
  void report(model::StatusReply& reply) const;
  txn::Participant& participant() { return participant_; }

 private:
  void serve_drain(const model::TxnDrainRequest& request, const rpc::Reply<model::TxnDrainReply>& responder);
  // Locks and decisions on this server's replicas of the table, or of all tables.
  std::pair<uint64_t, uint64_t> count_entries(const model::TableUuid& table) const;

  io::Loop& loop_;
  store::Engine& engine_;
  QuorumRequests quorum_;
  txn::Attempts attempts_;
  txn::LockReports large_locks_;
  txn::Participant participant_{loop_, engine_, quorum_,
                                [this](const model::TxnEntry& lock) { calls_.ask_to_yield(lock); }, &large_locks_};
  txn::PartServer server_;
  txn::PeerCalls calls_;
  txn::Resolver resolver_{loop_, engine_.txn_entries(), quorum_, participant_, calls_};
  txn::LockChecker checker_{loop_, engine_.txn_entries(), quorum_, calls_};
  txn::Coordinators coordinators_;
  txn::LeaderReads reads_{loop_, engine_, quorum_};
  base::Instant tick_at_{};
};

}  // namespace cantle::partd
