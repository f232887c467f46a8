// Opening: decides what a push replica does when a serving peer starts a stream to it (lib/design/replication.md).
//
// A replica discards records only before it accepts the stream that will bring back those that still exist. It
// therefore makes the other streams wait: they would not be sent again after a later discard.
#pragma once

#include <map>
#include <optional>

#include "lib/common/model/horizon.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/map/partition.h"
#include "lib/common/model/messages/messages.h"

namespace cantle::proto::tombstones {

enum class Content : uint8_t {
  complete,
  partial,   // damaged, or being bootstrapped
  restored,  // complete as of an earlier time, and not yet compared with its peers
};

// The horizon that a replica sends in bulk.begin. It is absent if the replica may hold deleted records, and has no
// ranges if the replica may lack old records.
std::optional<model::Horizon> announced_horizon(const model::TombstoneState& state, Content content);

// Whether `horizon` is lower than `other` for some of `keys`.
bool behind(const model::Horizon& horizon, const model::Horizon& other, const model::Interval& keys);

// Whether to refuse a stream from an ended partition. A split parent's counts toward the receiver's bootstrap, so it
// must not precede a discard. A merged partition's does not count, and its successor's stream waits for it.
bool ancestor_must_wait(const model::TombstoneState& state, const model::Metadata& map,
                        const model::Partition& partition, const model::Envelope& envelope);

using Announcements = std::map<model::AssignmentId, model::Horizon>;  // by sender

enum class Opening : uint8_t {
  refuse,   // the sender retries
  adopt,    // store the sender's horizon and clear `unverified`
  discard,  // the same, after erasing the local records up to that horizon
};

// `state`, `content` and `keys` describe the receiver. `heard` has the senders that have already tried.
Opening decide_opening(const model::TombstoneState& state, Content content, const model::Interval& keys,
                       const model::Partition& partition, const Announcements& heard, const model::BulkBegin& message);

}  // namespace cantle::proto::tombstones
