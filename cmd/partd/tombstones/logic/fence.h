// Fence: decides which replicated records a push replica drops because their tombstones may have been collected.
//
// A complete replica already has every record at or below its horizon, so whatever still arrives there is a duplicate
// or was deleted. An incomplete replica needs those records, but takes them only from the index of a replica that took
// part in every collection: a log may hold a record without its tombstone.
#pragma once

#include "lib/common/model/horizon.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/messages.h"

namespace cantle::proto::tombstones {

struct Standing {
  enum class Sender : uint8_t {
    serving,   // a replica in the map that answers reads
    filling,   // a replica in the map that is being bootstrapped
    ancestor,  // a replica of a split or merged partition that has missed no collection
    removed,
  } sender = Sender::removed;
  bool complete = true;    // the receiver answers reads and is intact
  bool inherited = false;  // the sender is an ancestor whose server also has a serving replica of this partition
};
// `first_key`, `intact` and `horizon` describe the receiver.
Standing standing_of(const model::Metadata& map, const model::Envelope& envelope, std::string_view first_key,
                     bool intact, const model::Horizon& horizon);

// `snapshot`: the record comes from the sender's index. `key_absent` matters only for the tombstone of an expired
// record: the receiver has no row for the key.
bool drops(const model::TombstoneState& state, Standing standing, bool snapshot, std::string_view key,
           const model::Version& version, bool key_absent = false);

}  // namespace cantle::proto::tombstones
