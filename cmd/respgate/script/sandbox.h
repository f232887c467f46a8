// The Lua libraries that a script may use. None of them reaches files, the process or the bytecode loader, and none
// can run script code while the instruction hook is off. They need the interpreter of a LuaState.
#pragma once

#include <cstdint>

#include "cmd/respgate/script/lua_state.h"

namespace cantle::respgate {

constexpr size_t kScriptEncodedMax = size_t{16} << 20;  // of one value in JSON or MessagePack

// bit, cjson, cmsgpack and struct are opened when a script first names them.
void open_sandbox(lua_State* lua, uint32_t random_seed);
int open_cmsgpack(lua_State* lua);
int open_struct(lua_State* lua);

// Replaces the table on top of the stack with a proxy in which reading an unknown name or setting any is an error.
void make_strict(lua_State* lua);
// Pushes the script's environment, which is such a proxy of the global variables.
void push_environment(lua_State* lua);
// Pops a table, and makes the proxy at the positive index `proxy` show it.
void redirect_proxy(lua_State* lua, int proxy);

}  // namespace cantle::respgate
