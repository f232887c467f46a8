// Serving: assembles the parts that exist once the server has joined its cluster, and drives their timers and shutdown.
// Each part refers only to those declared before it; events travel the other way through callbacks.
#pragma once

#include "cmd/partd/admission/request_gate.h"
#include "cmd/partd/cluster/log_ends.h"
#include "cmd/partd/expiry/expiry_sweeper.h"
#include "cmd/partd/health/health.h"
#include "cmd/partd/marks/marks.h"
#include "cmd/partd/push/pusher_link.h"
#include "cmd/partd/requests/admin.h"
#include "cmd/partd/requests/gets.h"
#include "cmd/partd/requests/peer_requests.h"
#include "cmd/partd/requests/status_report.h"
#include "cmd/partd/requests/storage_requests.h"
#include "cmd/partd/requests/table_requests.h"
#include "cmd/partd/requests/trash_requests.h"
#include "cmd/partd/requests/writes.h"
#include "cmd/partd/tombstones/tombstone_collector.h"
#include "cmd/partd/txn/transactions.h"
#include "cmd/partd/watch/watches.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class Serving {
 public:
  struct Start {
    bool known_name = false;  // the directory is new, but the cluster knows the server ID
    std::function<void()> on_ready;
  };
  Serving(host::Host& host, const Config& config, RunState& run, Storage& storage, coord::Session& session,
          const coord::Layout& layout, rpc::Server& server, Peers& peers, Membership& membership, Start start)
      : host_(host),
        config_(config),
        run_(run),
        storage_(storage),
        session_(session),
        layout_(layout),
        server_(server),
        peers_(peers),
        membership_(membership),
        start_(std::move(start)) {}

  void start();
  void tick();
  void coord_event(coord::Event event);
  void link_changed(const model::ServerId& server, bool up);
  void live_read(const Peers::Live& live);
  void drain(std::function<void()> done);

  std::string status_line() const { return status_.status_line(); }
  model::StatusReply status() { return status_.status({}); }
  const Tables& tables() const { return tables_; }
  proto::PushServer& machine() { return machine_; }
  PushHost& push_host() { return push_; }
  Quorum& quorum() { return quorum_; }

 private:
  txn::GrowthCheck growth_check() {
    return [this](const std::string& table, bool drains) { return gate_->limits().admit_growth(table, drains); };
  }
  push::Self push_self() const;
  proto::quorum_tables::Self quorum_self() const;
  MapTracker::Events map_events();
  PushHost::Hooks push_hooks();
  QuorumHooks quorum_hooks();
  RepairParts repair_parts();
  void add_counts(model::StatusReply& r) const;
  void finish_restore();
  void reconcile();
  void follow_cluster_format();
  void maybe_ready();
  void wait_for_writes(base::Instant deadline, std::function<void()> done);

  host::Host& host_;
  const Config& config_;
  RunState& run_;
  Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  rpc::Server& server_;
  Peers& peers_;
  Membership& membership_;
  Start start_;
  io::Loop& loop_ = host_.loop();
  store::Engine& engine_ = storage_.engine();
  coord::LoopTimers timers_{loop_};
  base::Instant reconcile_at_, expire_scans_at_;

  MapTracker maps_{loop_, run_, storage_, session_, layout_, peers_.md(), map_events()};
  ReadBudget budget_{host_};
  std::shared_ptr<ValueBudget> values_ = std::make_shared<ValueBudget>();
  proto::PushServer machine_{push_self()};
  PushHost push_{loop_, run_, storage_, peers_, maps_, machine_, push_hooks()};
  Quorum quorum_{{loop_, engine_, session_, layout_, peers_.links(), storage_.identity().incarnation},
                 quorum_self(),
                 quorum_hooks()};
  Tables tables_{session_, layout_, peers_, maps_, push_, quorum_};
  Health health_{{host_, loop_, run_, storage_, session_, layout_, peers_, membership_, maps_, push_, quorum_}};
  LogEnds log_ends_{loop_, run_, storage_, session_, layout_, tables_};
  PusherLink pusher_{host_, config_, run_, storage_, server_, peers_, membership_, push_};
  Repair repair_{repair_parts(), config_.scrub};
  ParkedRequests parked_{loop_, session_, maps_, tables_};
  HorizonGuard guard_{engine_, push_};
  TombstoneCollector collector_{loop_, storage_, peers_.links(), tables_, push_, repair_};
  Expiry expiry_{loop_, run_.clock(), tables_, push_, quorum_};
  ExpirySweeper expiry_sweeper_{loop_, engine_, tables_, quorum_, expiry_};
  Writes writes_{loop_, tables_, parked_, push_, quorum_, guard_};
  Transactions transactions_{loop_, storage_, maps_, tables_, parked_, quorum_, growth_check()};
  Gets gets_{loop_, engine_, peers_, tables_, parked_, budget_, *values_, machine_, quorum_, repair_, expiry_};
  Scans scans_{loop_, engine_, peers_, tables_, parked_, budget_, *values_, machine_, quorum_, repair_, expiry_};
  marks::Marks marks_{{loop_, engine_, tables_, quorum_.requests(), transactions_.participant(), scans_.kept()},
                      storage_,
                      peers_,
                      run_.clock()};
  PeerRequests peer_requests_{loop_,   storage_.identity(),      engine_, parked_, push_, scans_, guard_,
                              repair_, [this] { maybe_ready(); }};
  Admin admin_{loop_, run_, storage_, peers_, membership_, maps_, tables_, parked_, push_, quorum_};
  Watches watches_{{loop_, run_, storage_, session_, layout_, tables_, machine_, quorum_}};
  StorageRequests storage_requests_{engine_, storage_.identity()};
  TableRequests table_requests_{loop_, config_, peers_.md(), tables_};
  TrashRequests trash_requests_{storage_, session_, layout_};
  StatusReport status_{loop_, config_, run_, storage_, session_, server_, peers_, maps_, tables_, machine_, quorum_};
  std::shared_ptr<RequestGate> gate_;  // from start()
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
