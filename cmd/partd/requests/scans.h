// Scans: answers clients' scan requests and keeps the snapshots of consistent scans.
#pragma once

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/expiry/expiry.h"
#include "cmd/partd/kept_scans.h"
#include "cmd/partd/repair/repair.h"
#include "cmd/partd/requests/parked_requests.h"
#include "cmd/partd/requests/read_budget.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class Scans {
 public:
  Scans(io::Loop& loop, store::Engine& engine, Peers& peers, const Tables& tables, ParkedRequests& parked,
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
  // `as_of` is the time by which records expire, if not the current one.
  void scan(std::string_view params, rpc::Responder responder, bool parked, base::WallMs as_of = 0);
  void read_page(const model::PartitionId& log, store::ScanRange range,
                 std::function<void(base::Result<model::PushScanReply>)> done);
  void expire();
  KeptScans& kept() { return kept_scans_; }
  uint64_t count() const { return count_; }

 private:
  void serve_scan(const rpc::Call& call, rpc::Responder responder);
  struct ScanPlan;
  class ScanAnswer;
  void scan_one(const ScanPlan& plan, rpc::Responder responder);
  void scan_anew(ScanPlan plan, rpc::Responder responder);
  void scan_kept(ScanPlan plan, const model::ScanCursor& cursor, std::string_view params, rpc::Responder responder);
  // The reader has no further page to request from the plan's snapshot.
  void end_snapshot(const ScanPlan& plan);
  void count_or_scan_page(const ScanPlan& plan, const rpc::Responder& responder);
  void scan_page(const ScanPlan& plan, rpc::Responder responder);
  void send_rows(const ScanPlan& plan, const rpc::Responder& responder, const base::Result<store::ScanRows>& rows);
  void finish_page(const ScanPlan& plan, ScanAnswer& answer, const store::ScanEnd& end,
                   const rpc::Responder& responder);
  // The plan with a snapshot of the rest of its range, if the partition is still at `at` and one is easily spared.
  std::optional<ScanPlan> keep_rest(ScanPlan plan, model::Lsn at);
  void scan_quorum(ScanPlan plan, std::string_view params, rpc::Responder responder);
  // Sends a page once the expired records that it leaves out are deleted.
  void send_page(const ScanPlan& plan, const Expiry::Rows& expired, std::string page, const rpc::Responder& responder);
  void read_failed(const ScanPlan& plan, const base::Error& error, const rpc::Responder& responder);
  void repair_and_retry(const ScanPlan& plan, const rpc::Responder& responder);
  static void fit(ScanPlan& plan, const model::Interval& interval);
  void scan_many(const ScanPlan& plan, const push::Where& where, rpc::Responder responder);
  // `window` is the plan's range with the page size to request from each replica.
  void scan_replicas(const ScanPlan& plan, const push::ReadPlan& reads, const store::ScanRange& window,
                     rpc::Responder responder);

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
  KeptScans kept_scans_{loop_.random()};
  uint64_t count_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
