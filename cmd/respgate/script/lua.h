// The Lua 5.1 API. Lua raises errors with longjmp, so a function that can raise one must hold no object with a
// destructor at that time. Nearly every API call can raise an out-of-memory error. No C++ exception may pass through
// Lua.
#pragma once

#include <lua5.1/lua.hpp>
#include <string_view>

namespace cantle::respgate {

inline void push_text(lua_State* lua, std::string_view text) { lua_pushlstring(lua, text.data(), text.size()); }

// Empty unless the value is a string or a number.
inline std::string_view text_at(lua_State* lua, int index) {
  size_t length = 0;
  const char* text = lua_tolstring(lua, index, &length);
  return text == nullptr ? std::string_view() : std::string_view(text, length);
}

// Raises an error unless the argument is a string or a number.
inline std::string_view check_text(lua_State* lua, int argument) {
  luaL_checkstring(lua, argument);
  return text_at(lua, argument);
}

// Pushes table[name], ignoring metatables, and returns its type.
inline int push_field(lua_State* lua, int table, const char* name) {
  lua_pushvalue(lua, table);
  lua_pushstring(lua, name);
  lua_rawget(lua, -2);
  lua_remove(lua, -2);
  return lua_type(lua, -1);
}

// Replaces the top value with the table {name = value}.
inline void wrap_in_table(lua_State* lua, const char* name) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, name);
}

}  // namespace cantle::respgate
