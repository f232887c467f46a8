#include "cmd/partd/quorum/router.h"

#include <algorithm>

namespace cantle::partd::quorum {

using base::Code;

// A request for an unknown table is refused whatever its keys are.
const model::KeyMapping& Router::mapping_of(std::string_view table) const {
  const auto map = tables_.installed(table);
  return map ? model::key_mapping(*map) : model::identity_mapping();
}

Replica* Router::route(const proto::quorum_tables::Where& where, const ClientCall& call,
                       const rpc::Responder& responder) {
  using Kind = proto::quorum_tables::Where::Kind;
  if (where.kind == Kind::here) return replicas_.find(where.partition->id);
  if (where.kind == Kind::elsewhere)
    elsewhere(*where.partition, call, responder);
  else
    responder.fail(where.error);
  return nullptr;
}

void Router::elsewhere(const model::Partition& p, const ClientCall& call, const rpc::Responder& responder) {
  if (!call.hop) {
    base::Error stale(Code::stale_route, "the key is not served here");
    stale.txnseq = call.txnseq.value;
    return responder.fail(stale);
  }
  const model::ServerId* to = nullptr;
  for (const auto& a : p.assignments)
    if (to == nullptr || (links_.up(a.server) && !links_.up(*to)))
      if (a.server != self_ && hooks_.live(a.server)) to = &a.server;
  if (to != nullptr) return hooks_.forward(*to, call.method, call.params, call.txnseq, call.timeout, responder);
  base::Error none(Code::unavailable, "no replica of the partition is reachable");
  none.retry_after_ms = proto::quorum_tables::kRetryAfterMs;
  responder.fail(none);
}

// Somebody who may be asked. A leader whose connection is gone has mostly gone with it: the others find that out within
// a second, and then there is another.
bool Router::leader_known(const Replica& r) const {
  if (r.machine->serving()) return !r.machine->parked();
  const auto& leader = r.machine->election().leader();
  return !leader.name.empty() && leader != self_ && links_.up(leader);
}

bool Router::usable(const model::ServerId& server) const {
  return server != self_ && links_.up(server) && !unfit_.contains(server);
}

std::optional<model::ServerId> Router::remote_leader(const model::PartitionId& partition) const {
  const auto* r = replicas_.find(partition);
  if (r == nullptr || r->machine->election().leads()) return std::nullopt;
  auto leader = r->machine->election().leader();
  return usable(leader) ? std::optional(std::move(leader)) : std::nullopt;
}

void Router::send(const model::ServerId& to, const ClientCall& call, rpc::Peer::Done done) {
  links_.call(to, call.method, call.params, call.timeout, std::move(done));
}

bool Router::relay(const model::Partition& partition, const ClientCall& call, const rpc::Responder& responder) {
  if (const auto* r = replicas_.find(partition.id))
    if (r->machine->election().leads() || usable(r->machine->election().leader())) return false;
  std::vector<const model::ServerId*> reachable;
  for (const auto& a : partition.assignments)
    if (usable(a.server)) reachable.push_back(&a.server);
  if (reachable.empty()) return false;
  links_.call(*reachable[loop_.random().below(reachable.size())], call.method, call.params, call.timeout,
              [responder](const base::Result<std::string_view>& answer) {
                answer ? responder.ok(*answer) : responder.fail(answer.error());
              });
  return true;
}

void Router::not_leader(const model::PartitionId& partition, const base::Error& error, const ClientCall& call,
                        const rpc::Responder& responder) {
  auto* r = replicas_.find(partition);
  const model::ServerId leader{error.detail};
  if (r == nullptr || draining_ || call.params.empty()) return responder.fail(error);
  if (leader_known(*r) && !leader.name.empty()) {
    if (!call.hop) return responder.fail(error);
    return hooks_.forward(leader, call.method, call.params, call.txnseq, call.timeout, responder);
  }
  if (held_.size() >= kHeldMax || held_bytes_ + call.params.size() > kHeldBytesMax) return responder.fail(error);
  held_bytes_ += call.params.size();
  held_counts_[partition]++;
  held_.push_back({partition, loop_.now() + std::min(call.timeout, kLeaderWait), std::string(call.method),
                   std::string(call.params), responder, error});
}

std::vector<Held> Router::release_held(const model::PartitionId& partition) {
  if (held_.empty() || !held_counts_.contains(partition)) return {};
  if (const auto* r = replicas_.find(partition); r != nullptr && !leader_known(*r)) return {};
  return take_held([&](const Held& h) { return h.partition == partition; });
}

void Router::expire_held() {
  if (held_.empty()) return;
  for (const auto& late : take_held([&](const Held& h) { return loop_.now() >= h.until; }))
    late.responder.fail(late.error);
}

std::vector<Held> Router::take_held(const std::function<bool(const Held&)>& which) {
  std::vector<Held> taken;
  for (auto& h : std::exchange(held_, {})) {
    if (!which(h)) {
      held_.push_back(std::move(h));
      continue;
    }
    held_bytes_ -= h.params.size();
    if (--held_counts_[h.partition] == 0) held_counts_.erase(h.partition);
    taken.push_back(std::move(h));
  }
  return taken;
}

}  // namespace cantle::partd::quorum
