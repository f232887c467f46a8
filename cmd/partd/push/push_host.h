// PushHost: runs proto::PushServer and passes each effect to the part that performs it.
//
// Invariants
//   * Effects of a step are performed in order; what they lead to at once is queued, never stepped inside.
//   * A request's bytes are used during its own step only; what must wait is copied.
#pragma once

#include <deque>

#include "cmd/partd/cluster/map_tracker.h"
#include "cmd/partd/push/push_inbox.h"
#include "cmd/partd/push/push_replicas.h"
#include "cmd/partd/push/push_writes.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class PushHost {
 public:
  struct Hooks {
    std::function<void(const std::string& table, model::TxnSeq txnseq)> observed;
    std::function<void(const push::MapShown&)> map_shown;
    std::function<void(const push::Effect&)> before_effect;  // optional
  };
  PushHost(io::Loop& loop, RunState& run, Storage& storage, Peers& peers, MapTracker& maps, proto::PushServer& machine,
           Hooks hooks)
      : loop_(loop),
        run_(run),
        storage_(storage),
        peers_(peers),
        maps_(maps),
        machine_(machine),
        hooks_(std::move(hooks)) {}

  void input(const push::Input& in);
  void write(const wire::WriteRequest& request, std::string_view method, model::Level level, rpc::Responder responder);
  const proto::PushServer& machine() const { return machine_; }
  void next_view(uint64_t since, model::MoverView* view) { machine_.next_view(since, view); }
  // Has the replica's stored state sent to replpush again.
  void replica_changed(const model::PartitionId& partition) { input(push::FillSeen{partition, peers_.self()}); }
  // Refuses a write whose expiry time would come from an unconfirmed clock.
  base::Status check_ttl(const wire::WriteRequest& request) const;
  // Versions more than kSkewMaxMs after this time are refused.
  base::WallMs version_limit() const { return run_.clock().version_limit(now()); }
  // A time that has certainly passed, for decisions that delete data.
  base::WallMs safe_time() const { return run_.clock().time_at_least(now()); }
  PushInbox& inbox() { return inbox_; }
  size_t unanswered() const { return writes_.unanswered(); }

 private:
  proto::health::Now now() const { return {loop_.now(), loop_.wall_ms()}; }
  // `write` is the request that `in` describes, or null.
  void step(const push::Input& in, const PushWrites::Write* write);
  void step_queued();
  template <class Effect>
  void dispatch(Effect& e, const PushWrites::Write* write);
  PushFeed feed() { return std::bind_front(&PushHost::input, this); }
  void flush_soon();
  void perform(push::FetchMap& e);
  void perform(push::MarkAvailable& e);
  void perform(push::FinishRemoval& e);
  void perform(push::AskEpochs& e);
  void perform(push::SendBeacon& e);
  void perform(push::Say& e);
  void perform(push::Exit& e);
  void perform(push::PublishObserved& e) { hooks_.observed(e.table, e.txnseq); }
  void perform(push::MapShown& e) { hooks_.map_shown(e); }

  io::Loop& loop_;
  RunState& run_;
  Storage& storage_;
  Peers& peers_;
  MapTracker& maps_;
  proto::PushServer& machine_;
  Hooks hooks_;
  PushWrites writes_{loop_, storage_.engine(), peers_, feed()};
  PushInbox inbox_{loop_, storage_.engine(), machine_, feed()};
  PushReplicas replicas_{run_, storage_, feed()};
  std::deque<push::Input> inputs_;
  push::Effects effects_;
  bool stepping_ = false, flush_planned_ = false;

  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
