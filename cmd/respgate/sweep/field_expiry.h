// The transactions that remove expired hash fields. Each does a bounded amount of work, publishes its events, and
// throws RunStopped. Any number of gateways may run them at once, because their commits check what they have read.
#pragma once

#include <cstdint>
#include <optional>

#include "cmd/respgate/data/view.h"

namespace cantle::respgate {

// What to try on a shard. Each step follows a failure of the one before, so one damaged key cannot stop the others.
enum class ExpiryStep : uint8_t {
  batch,     // visit the hashes that are due
  single,    // visit only the first, and remove fewer fields
  postpone,  // move the first to a later time
  rebuild,   // the shard itself is damaged: empty it, and ask for all hashes to be scheduled again
};

// Returns the Unix time at which the shard is due again, or 0.
int64_t expire_due_fields(View& view, size_t shard, ExpiryStep step);
// Drops the entries of deleted and replaced hashes from the part of a shard that follows `last`. Returns the last entry
// of that part, or none at the end of the shard.
std::optional<Schedule::Visit> prune_schedule(View& view, size_t shard, const Schedule::Visit& last);
// Schedules the hashes in the next part of the table, if the record kScheduleStateKey asks for it. True if more
// remains.
bool reschedule_hashes(View& view);

}  // namespace cantle::respgate
