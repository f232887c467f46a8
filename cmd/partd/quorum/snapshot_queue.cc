#include "cmd/partd/quorum/snapshot_queue.h"

#include <algorithm>

#include "lib/common/io/loop.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

void SnapshotQueue::add(model::QuorumSnapshot message, uint64_t rate, rpc::Responder responder) {
  const auto opens = [](const Request& request) { return request.message.place.snapshot == 0; };
  const auto at = message.place.snapshot == 0 ? waiting_.end() : std::find_if(waiting_.begin(), waiting_.end(), opens);
  waiting_.insert(at, {std::move(message), rate, std::move(responder), loop_.now() + kWaitMax});
  if (waiting_.size() > kWaitingMax) waiting_.back().deadline = {};
  dispatch();
}

void SnapshotQueue::dispatch() {
  const auto now = loop_.now();
  std::erase_if(waiting_, [&](const Request& request) {
    if (now >= request.deadline) {
      request.responder.fail({base::Code::overloaded, "too many snapshot transfers from this server (limit " +
                                                          std::to_string(store::kSnapshotsMax) +
                                                          "), or move_rate is used up; retry later"});
      return true;
    }
    if (reading_ >= store::kSnapshotsMax) return false;
    const auto grant = throttle_.take(request.message.envelope.table_uuid, request.rate, request.message.bytes, now);
    if (grant) read(request, *grant);
    return grant.has_value();
  });
  if (!waiting_.empty()) timer_.start(kRetry);
}

void SnapshotQueue::read(const Request& request, const proto::CopyThrottle::Grant& grant) {
  reading_++;
  const auto done = lifetime_.guard([this, request, grant](const base::Result<model::QuorumSnapshotPart>& part) {
    reading_--;
    throttle_.settle(grant, part ? part->records.size() : 0);
    if (!part && part.error().code == base::Code::overloaded) {
      waiting_.push_back(request);
      return timer_.start(kRetry);
    }
    if (part)
      request.responder.ok(wire::encode(*part));
    else
      request.responder.fail(part.error());
    dispatch();
  });
  snapshots_.read_snapshot(request.message.envelope.partition, request.message.place,
                           static_cast<uint32_t>(grant.bytes), done);
}

}  // namespace cantle::partd
