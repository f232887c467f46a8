// Quorum: the I/O layer of quorum tables. It connects the parts in cmd/partd/quorum/, passes each effect of a
// proto::QuorumReplica to the part that performs it, and runs their timer. A part uses only parts listed before it.
//
//   ReplicaSet     running replicas and their effect queue
//   Transport      messages between replicas
//   Elections      heartbeats, votes, leader records
//   LogWriter      the local logs
//   DelayReports   late syncs and queued blocks, reported to leaders
//   Pipes          replication streams
//   CatchUp        old blocks, snapshots, log repair
//   Router         forwarding and parking of client requests
//   LockWaits      requests that wait for a transaction's lock
//   Writes, Reads  client requests
//   Lifecycle      starting, splitting, merging and dropping replicas
//   Handover       leadership transfer at shutdown
//
// Use
//   Quorum quorum(parts, self, hooks);
//   quorum.map_came(name, map); quorum.coord_event(e); quorum.link_changed(server, up);
//   if (quorum.tables().installed(table)) quorum.write(…) / get(…) / scan(…)
//   quorum.hand_over(deadline, done);    // before the process ends
//
// A request's bytes need to be valid only during the call.
// Threads: the loop's; the store has threads of its own.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/election/handover.h"
#include "cmd/partd/quorum/catch_up.h"
#include "cmd/partd/quorum/lifecycle.h"
#include "cmd/partd/quorum/pipes.h"
#include "cmd/partd/quorum/reads.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

constexpr base::Duration kTurnMost = std::chrono::milliseconds(20);  // between two looks at beacons and replicas
constexpr base::Duration kTurnLeast = std::chrono::milliseconds(1);

struct QuorumParts {
  io::Loop& loop;
  store::Engine& engine;
  coord::Session& session;
  const coord::Layout& layout;
  Links& links;
  model::Incarnation incarnation;
};

// Lets the simulator observe replicas, inject faults and reach size limits with little data.
struct QuorumProbe {
  // Called before each effect, which it may change. If it returns false, the effect is skipped.
  std::function<bool(const quorum::Replica&, proto::quorum::ReplicaEffect&)> before_effect;
  std::function<void(const quorum::Replica&, const quorum::Built&)> built;
  std::function<bool()> get_on_loop;     // replaces the hook
  uint32_t transfer_bytes = UINT32_MAX;  // see CatchUp::limit_transfers()
  proto::quorum::KeptRoom kept_room;
  proto::quorum::GroupCommit::Limits group_commit = proto::quorum::GroupCommit::kDefaults;
};

// What transactions (cmd/partd/txn) are built on.
struct QuorumRequests {
  const QuorumHooks& hooks;
  const proto::QuorumTables& tables;
  const quorum::ReplicaSet& replicas;
  quorum::Router& router;
  quorum::LockWaits& waits;
  quorum::Writes& writes;
  const quorum::Reads& reads;
};

class Quorum {
 public:
  Quorum(const QuorumParts& parts, proto::quorum_tables::Self self, QuorumHooks hooks);

  void map_came(const std::string& name, std::shared_ptr<const model::Metadata> map);
  void table_dropped(const model::TableUuid& table);
  void forget_table(const model::TableUuid& table);  // see QuorumTables::forget()
  void coord_event(coord::Event event);
  void link_changed(const model::ServerId& server, bool up);
  void set_unfit(std::set<model::ServerId> servers);
  proto::LeaderRanking& ranking() { return elections_.beacons().ranking(); }
  void add_handlers(rpc::Server& server);

  // --- clients ---
  // The caller has made sure that the map is at least as new as the request's.
  void write(wire::WriteRequest& request, std::string_view method, rpc::Responder responder) {
    if (const auto allowed = hooks_.check_ttl(request); !allowed) return responder.fail(allowed.error());
    writes_.write(request, method, std::move(responder));
  }
  void get(wire::GetView request, std::string_view params, rpc::Responder responder) {
    reads_.get(std::move(request), params, std::move(responder));
  }
  using ScanPlace = quorum::ScanPlace;
  void scan(const model::ScanRequest& request, const proto::quorum::KeyRange& range, std::string_view params,
            rpc::Responder responder, const std::function<void(const ScanPlace&, rpc::Responder)>& here) {
    reads_.scan(request, range, params, std::move(responder), here);
  }
  QuorumRequests requests() { return {hooks_, tables_, replicas_, router_, waits_, writes_, reads_}; }
  Links& links() const { return transport_.links(); }

  // --- questions ---
  const proto::QuorumTables& tables() const { return tables_; }
  struct ReplicaStatus {
    proto::quorum_tables::CopyStatus copy;
    std::optional<proto::quorum::ReplicaStatus> replica;  // nothing: it takes no part
  };
  std::vector<ReplicaStatus> replicas(std::string_view table = {}) const;  // empty: of all tables
  // For the answer to `status`.
  std::optional<model::StatusQuorum> status_of(const model::PartitionId& partition) const;
  const quorum::Elections& elections() const { return elections_; }
  size_t leading() const { return replicas_.leading(); }
  // Under a lease, now; nothing: no replica of that partition takes part here.
  std::optional<bool> leads(const model::PartitionId& partition) const;
  uint64_t expired() const { return writes_.expired(); }
  bool idle() const { return tables_.idle(); }

  // Blocks in memory that its leaders may have to send again.
  size_t kept_bytes() const { return kept_room_.bytes; }
  void limit_kept_bytes(size_t bytes) { kept_room_.most = std::min(kept_room_.most, bytes); }
  void limit_partial_blocks(size_t bytes) { pipes_.limit_partial_blocks(bytes); }
  void limit_reservations(size_t bytes) { waits_.reservations().limit_bytes(bytes); }
  // Gives every partition that it leads to the replica that is most level with it; then, or at the deadline, done().
  void hand_over(base::Instant deadline, std::function<void()> done);

  // Call before the first map arrives. Returns the replicas, for inspection.
  quorum::ReplicaSet& attach(QuorumProbe probe);

 private:
  void perform(quorum::Replica& r, proto::quorum::ReplicaEffect& effect);
  void release_held(const model::PartitionId& partition);
  bool still_blocked(const model::PartitionId& partition, const proto::quorum::Blocker& blocker, bool writes);
  const model::TxnEntry* write_lock(const model::PartitionId& partition, std::string_view key);
  std::string name_key(const model::PartitionId& partition, std::string_view key) const;
  void turn();
  void plan_turn();
  void turn_by(base::Instant next);
  void look_around_soon();
  std::string_view run_state(const quorum::Replica& r, const proto::quorum::ReplicaStatus& status) const;

  io::Loop& loop_;
  store::Engine& engine_;
  model::ServerId self_;
  QuorumHooks hooks_;
  decltype(QuorumProbe::before_effect) before_effect_;
  proto::QuorumTables tables_;
  proto::quorum::KeptRoom kept_room_;  // of all replicas
  quorum::ReplicaSet replicas_;
  quorum::Transport transport_;
  quorum::Elections elections_;
  quorum::LogWriter log_{loop_, engine_, replicas_};
  quorum::DelayReports reports_{loop_, transport_.links(), log_, self_};
  quorum::Pipes pipes_{loop_, replicas_, transport_, log_, reports_};
  quorum::CatchUp catch_up_{loop_, engine_, tables_, replicas_, transport_, log_, reports_};
  quorum::Router router_;
  quorum::LockWaits waits_{loop_, std::bind_front(&Quorum::still_blocked, this),
                           std::bind_front(&Quorum::write_lock, this), std::bind_front(&Quorum::name_key, this)};
  quorum::Writes writes_{loop_, engine_, hooks_, tables_, replicas_, log_, router_, waits_};
  quorum::Reads reads_{loop_, engine_, hooks_, tables_, replicas_, router_, waits_, writes_};
  quorum::Lifecycle lifecycle_;
  quorum::Handover handover_{loop_, replicas_, writes_};
  io::Timer timer_{loop_, [this] { turn(); }};
  base::Instant planned_{};
  bool look_around_planned_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
