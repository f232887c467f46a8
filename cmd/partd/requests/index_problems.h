// Describes what slows the index down, for zkctl status.
#pragma once

#include <vector>

#include "cmd/partd/engine/engine.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::partd {

std::vector<model::StatusProblem> index_problems(const model::ServerId& server, const store::EngineStatus& status,
                                                 const store::IndexHealth& health);

}  // namespace cantle::partd
