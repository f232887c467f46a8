// Returns the elements that blocking pops took for a client that has disconnected.
#pragma once

#include "cmd/respgate/server/executor.h"

namespace cantle::respgate {

// Runs the steps in order, retrying them for up to a minute, and logs each that fails.
void push_back_elements(Executor& executor, const Table& table, std::vector<Step> steps,
                        const std::function<void(size_t failed)>& done);

}  // namespace cantle::respgate
