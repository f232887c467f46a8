// Checks the Redis keys of a live table.
#pragma once

#include "lib/control/copy/redis_table.h"
#include "lib/control/partc/key_audit.h"

namespace cantle::partc {

// Reads the table at one instant, and stores the findings in it if they have changed and the caller may write.
// read_only: the table is fenced, and not at an instant of a primary.
base::Result<DamagedKeys> verify_redis_keys(const client::RedisTable& table, const client::MapPtr& map, bool progress);

}  // namespace cantle::partc
