// The Lua libraries that a script may use. None of them reaches files, the process or the bytecode loader, and none
// can run script code while the instruction hook is off.
#pragma once

#include <cstdint>

#include "cmd/respgate/script/lua.h"

namespace cantle::respgate {

constexpr size_t kScriptMemoryMax = size_t{64} << 20;

// The interpreter defines these two. A library function counts its work as instructions, which raises an error if the
// script is then over a limit.
uint64_t instructions_left(lua_State* lua);
void count_instructions(lua_State* lua, uint64_t count);

void open_sandbox(lua_State* lua);
// Pushes the script's environment, in which reading an unknown global variable or setting any is an error.
void push_environment(lua_State* lua);

}  // namespace cantle::respgate
