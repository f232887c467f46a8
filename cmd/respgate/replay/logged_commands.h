// The commands that can appear in an append-only file: those of the gateway, and the additions of Redis 8 and Valkey.
//
// Only commands that changed something are logged, so the additions neither check conditions nor build replies.
#pragma once

#include <string_view>

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate::replay {

const Command* find_logged_command(std::string_view name);  // in lower case; null if unknown
Outcome run_gateway_command(View& view, const Args& args);
Commands logged_stream_commands();

}  // namespace cantle::respgate::replay
