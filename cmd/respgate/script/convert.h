// Conversions between replies and Lua values, by the rules of Redis. `resp3` is the script's redis.setresp() choice.
#pragma once

#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/script/lua.h"

namespace cantle::respgate {

void push_reply(lua_State* lua, const Reply& reply, bool resp3);
// Converts the top value into `out`, which the caller owns because this can raise a Lua error, and pops it.
void pop_reply(lua_State* lua, bool resp3, Reply& out);

}  // namespace cantle::respgate
