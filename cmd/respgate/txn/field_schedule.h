// How transactions maintain and use the schedule of hashes with field TTLs. These functions throw RunStopped.
//
// Invariant: a stored hash with a ticket has an entry with that ticket, at or before its first expiry time. The commit
// that would break this adds an entry with a new ticket. It may use any shard, so it picks a random one in the hash's
// partition: that keeps conflicts rare and the commit in one partition.
#pragma once

#include <span>
#include <string>

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

// Call it once, before the run's values are saved.
void schedule_field_expiry(Workspace& run);

Schedule& edit_schedule(Workspace& run, size_t shard);
// The entry for a hash that has already waited for up to `waited_ms`. Each wait is limited to a multiple of the last,
// so the entry of a deleted hash with a distant TTL does not stay for long.
Schedule::Visit next_visit(std::string key, const FieldTtlHeader& hash, int64_t now_ms, int64_t waited_ms = 0);

// The commit does not depend on what these two read.
// Calls `each` with the first bytes of every stored key that exists.
void read_summaries(Workspace& run, std::span<const std::string> keys,
                    absl::FunctionRef<void(const std::string&, std::string_view)> each);
// False: no hash has lost its last field by Workspace::field_time(). It reads the schedule only if that is cheaper than
// reading so many `keys`. Call it before a scan: afterwards, a listed hash may have been removed with its entry.
bool may_have_ended_hashes(Workspace& run, size_t keys);

}  // namespace cantle::respgate
