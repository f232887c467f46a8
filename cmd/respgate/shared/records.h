// Access to the records that gateways share. Their values are MessagePack; see lib/design/redis.md.
#pragma once

#include "cmd/respgate/server/executor.h"
#include "lib/common/wire/codec.h"

namespace cantle::respgate {

// Runs `body` as a transaction, repeatedly if it conflicts, and then calls `done` with its reply or error.
void transact_shared(Executor& executor, const Table& table, std::function<Outcome(View&)> body, const Respond& done);

// Reads records by name. Unlike View::internal(), it does not make the commit depend on them. Throws RunStopped.
std::vector<std::string> peek_shared(Workspace& workspace, const std::vector<std::string>& names);

// A damaged record counts as empty, so that the next write repairs it.
template <class T>
T decode_shared(std::string_view record) {
  return record.empty() ? T() : wire::decode<T>(record).value_or(T());
}

}  // namespace cantle::respgate
