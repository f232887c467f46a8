#include "cmd/partd/admission/move_gate.h"

#include <algorithm>

#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/pipe.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd {
namespace {

constexpr size_t kMoveTargetsKept = 4096;
constexpr base::Duration kMoveActiveFor = std::chrono::seconds(2);

}  // namespace

void MoveGate::start(rpc::Server& server) {
  for (const auto& method : model::all_methods())
    if (method.admit() == model::Admit::move)
      server.handle(method, std::bind_front(&MoveGate::serve, this, *server.handler(method)));
}

size_t MoveGate::part_bytes(const rpc::Call& call) {
  if (call.method == kRpc.bulk_block) {
    const bool snapshot = wire::peek_uint(call.params, "kind") == static_cast<uint64_t>(model::BulkKind::snapshot);
    return snapshot ? call.params.size() : 0;
  }
  if (call.method == kRpc.pipe_relay) {
    const auto relay = wire::decode<model::PipeRelay>(call.params);
    if (!relay || !is_move_target(relay->envelope, relay->to.assignment)) return 0;
    if (backlogs_.size() >= kMoveTargetsKept) backlogs_.clear();
    const auto from = relay->from.value, commit = relay->commit.value;
    const auto& backlog = backlogs_.try_emplace(relay->to.assignment, from, commit).first->second;
    return backlog.may_delay(from, commit) ? std::min<size_t>(relay->bytes, kMoveGateMemory) : 0;
  }
  const auto request = wire::decode<model::QuorumSnapshot>(call.params);
  // The first part of a small partition is far smaller than requested.
  if (!request || request->place.snapshot == 0) return 0;
  return is_move_target(request->envelope, request->envelope.from_assignment) ? request->bytes : 0;
}

bool MoveGate::is_move_target(const model::Envelope& envelope, const model::AssignmentId& replica) const {
  const auto map = tables_.by_uuid(envelope.table_uuid);
  const auto* partition = map ? map->find(envelope.partition) : nullptr;
  const auto* target = partition ? model::find_assignment(*partition, replica) : nullptr;
  return target != nullptr && !model::answers_reads(target->state);
}

void MoveGate::serve(const rpc::Server::Handler& handler, const rpc::Call& call, const rpc::Responder& responder) {
  const size_t bytes = part_bytes(call);
  if (bytes != 0) active_until_ = loop_.now() + kMoveActiveFor;
  if (bytes == 0 || (waiting_.empty() && !overloaded_())) return handler(call, responder);
  const auto due = pace_.reserve(bytes, loop_.now());
  if (due > loop_.now()) delayed_++;
  auto resume = [this, &handler, method = std::string(call.method), params = std::string(call.params), responder] {
    if (responder.alive()) handler({method, params, responder.caller(), loop_.now()}, responder);
  };
  waiting_.push_back({std::move(resume), call.params.size(), due});
  memory_ += call.params.size();
  release();
}

void MoveGate::release() {
  while (!waiting_.empty()) {
    const auto wait = waiting_.front().due - loop_.now();
    if (wait.count() > 0 && memory_ <= memory_max_ && overloaded_()) return timer_.start(wait);
    const auto part = std::move(waiting_.front());
    waiting_.pop_front();
    memory_ -= part.memory;
    part.serve();
  }
}

}  // namespace cantle::partd
