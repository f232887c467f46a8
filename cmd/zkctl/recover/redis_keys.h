// Tracks Redis keys that a recovery may have damaged. partc verify --deep does the checking.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

constexpr const char* kRedisDamagedKind = "redis-damaged";

// After a recovery that may have lost records of the table: warns, and marks it for zkctl status if it has pages.
void mark_redis_unchecked(Tool& tool, const model::Metadata& map);
// Adds the problems of the tables that the caller can read.
void find_redis_problems(Tool& tool, Overview& o, base::Duration timeout);

}  // namespace cantle::zkctl
