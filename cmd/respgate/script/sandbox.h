// The Lua libraries that a script may use. None of them reaches files, the process or the bytecode loader, and none
// can run script code while the instruction hook is off.
#pragma once

#include "cmd/respgate/script/lua.h"

namespace cantle::respgate {

constexpr size_t kScriptMemoryMax = size_t{64} << 20;

void open_sandbox(lua_State* lua);
// Pushes the script's environment, in which reading an unknown global variable or setting any is an error.
void push_environment(lua_State* lua);

}  // namespace cantle::respgate
