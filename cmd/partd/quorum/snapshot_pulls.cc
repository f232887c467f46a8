#include "cmd/partd/quorum/snapshot_pulls.h"

#include <algorithm>

#include "cmd/partd/engine/snapshots.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::partd::quorum {

void SnapshotPulls::pull(const model::ServerId& from, model::QuorumSnapshot request, Done done) {
  std::erase_if(sources_, [this](const auto& entry) {
    return entry.second.transfer.messages() == 0 && loop_.now() - entry.second.used > base::kStallTimeout;
  });
  const Key key{from, request.envelope.table_uuid};
  auto& source = sources_[key];
  if (request.place.snapshot == 0 && !source.transfer.has_room())
    source.waiting.push_back({std::move(request), std::move(done)});
  else
    send(key, {std::move(request), std::move(done)});
}

void SnapshotPulls::send(const Key& key, Pull next) {
  auto& source = sources_.at(key);
  const auto streams = std::min<size_t>(1 + source.transfer.messages() + source.waiting.size(), store::kSnapshotsMax);
  next.request.bytes = static_cast<uint32_t>(source.transfer.chunk(next.request.bytes, streams));
  const auto ticket = source.transfer.sent(loop_.now(), next.request.bytes);
  transport_.call(key.first, kRpc.quorum_snapshot, next.request, proto::quorum::kPartTimeout,
                  [this, key, ticket, done = next.done](base::Result<model::QuorumSnapshotPart> part) {
                    answered(key, ticket, part);
                    done(std::move(part));
                  });
}

void SnapshotPulls::answered(const Key& key, const base::Transfer::Ticket& ticket,
                             const base::Result<model::QuorumSnapshotPart>& part) {
  auto& source = sources_.at(key);
  source.used = loop_.now();
  if (part)
    source.transfer.delivered(loop_.now(), ticket, part->records.size());
  else
    source.transfer.cancel(ticket);
  // The source is silent. The other replicas should choose another one now, and not time out one after the other.
  if (!part && part.error().code == base::Code::outcome_unknown)
    for (const auto& other : std::exchange(source.waiting, {})) other.done(base::fail(part.error()));
  while (!source.waiting.empty() && source.transfer.has_room()) {
    auto next = std::move(source.waiting.front());
    source.waiting.pop_front();
    send(key, std::move(next));
  }
}

}  // namespace cantle::partd::quorum
