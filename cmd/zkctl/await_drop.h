// Servers learn of a dropped table asynchronously, and acknowledge writes to it until they do.
#pragma once

#include <string>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

// Waits until the live servers have seen the map change `dropped_at`. Warns about each that does not confirm it.
void await_drop(Tool& tool, const std::string& table, const model::TableUuid& uuid, model::TxnSeq dropped_at);

}  // namespace cantle::zkctl
