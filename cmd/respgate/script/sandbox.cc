#include "cmd/respgate/script/sandbox.h"

#include <algorithm>
#include <climits>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <initializer_list>

#include "cmd/respgate/script/pattern_search.h"

extern "C" {
#include <lua5.1/lua-bitop.h>
#include <lua5.1/lua-cjson.h>
}

namespace cantle::respgate {

namespace {

constexpr ptrdiff_t kPatternItemsMax = 200;
constexpr int kJsonDepthMax = 1000;
constexpr const char* kReadOnly = "Attempt to modify a readonly table";

// Runs the library function that the running guard replaces. It shares the guard's stack frame, so its errors name the
// script's line. The guard has the function's own upvalue first, if there is one.
int call_guarded(lua_State* lua) { return lua_tocfunction(lua, lua_upvalueindex(2))(lua); }

void guard(lua_State* lua, const char* library, const char* name, lua_CFunction check) {
  lua_getglobal(lua, library);
  lua_getfield(lua, -1, name);
  if (lua_getupvalue(lua, -1, 1) == nullptr) lua_pushnil(lua);
  lua_insert(lua, -2);
  lua_pushcclosure(lua, check, 2);
  lua_setfield(lua, -2, name);
  lua_pop(lua, 1);
}

// Lua's matcher recurses on the C stack for each of these characters, with no limit of its own.
std::string_view check_pattern(lua_State* lua) {
  const auto recurses = [](char c) { return std::string_view("?*+-()").contains(c); };
  const auto pattern = text_at(lua, 2);
  if (std::ranges::count_if(pattern, recurses) > kPatternItemsMax) luaL_error(lua, "pattern too complex");
  return pattern;
}

// The offset in the subject at which string.find or string.match starts.
size_t search_start(lua_State* lua) {
  const auto size = std::ssize(text_at(lua, 1));
  const auto position = luaL_optinteger(lua, 3, 1);
  return std::clamp<ptrdiff_t>(position < 0 ? position + size : position - 1, 0, size);
}

int guard_match(lua_State* lua) {
  PatternSearch search(text_at(lua, 1), check_pattern(lua), true, LuaState::of(lua).instructions_left());
  search.find(search_start(lua));
  LuaState::of(lua).count_instructions(search.steps());
  return call_guarded(lua);
}

// Lua's search for plain text can take quadratic time, and memmem cannot.
int guard_find(lua_State* lua) {
  const auto subject = text_at(lua, 1), text = text_at(lua, 2);
  if (text.empty() || (lua_toboolean(lua, 4) == 0 && std::strpbrk(lua_tostring(lua, 2), "^$*+?.([%-") != nullptr))
    return guard_match(lua);
  luaL_checkstring(lua, 1);
  const auto rest = subject.substr(search_start(lua));
  const auto* found = static_cast<const char*>(memmem(rest.data(), rest.size(), text.data(), text.size()));
  if (found == nullptr) {
    lua_pushnil(lua);
    return 1;
  }
  lua_pushinteger(lua, found - subject.data() + 1);
  lua_pushinteger(lua, found - subject.data() + std::ssize(text));
  return 2;
}

int guard_gsub(lua_State* lua) {
  PatternSearch search(text_at(lua, 1), check_pattern(lua), true, LuaState::of(lua).instructions_left());
  search.find_all(luaL_optint(lua, 4, INT_MAX), text_at(lua, 3).size());
  LuaState::of(lua).count_instructions(search.steps());
  return call_guarded(lua);
}

// Its first three upvalues are those of Lua's iterator: the subject, the pattern and the offset. The fourth is that
// iterator.
int guard_next_match(lua_State* lua) {
  PatternSearch search(text_at(lua, lua_upvalueindex(1)), text_at(lua, lua_upvalueindex(2)), false,
                       LuaState::of(lua).instructions_left());
  search.find(lua_tointeger(lua, lua_upvalueindex(3)));
  LuaState::of(lua).count_instructions(search.steps());
  return lua_tocfunction(lua, lua_upvalueindex(4))(lua);
}

int guard_gmatch(lua_State* lua) {
  check_pattern(lua);
  call_guarded(lua);
  const int iterator = lua_gettop(lua);
  for (int i = 1; i <= 3; ++i) lua_getupvalue(lua, iterator, i);
  lua_pushvalue(lua, iterator);
  lua_pushcclosure(lua, guard_next_match, 4);
  return 1;
}

// Sorting can take quadratic time. With a function for the default order, each comparison is a call, which is counted.
int guard_sort(lua_State* lua) {
  if (lua_gettop(lua) > 0 && lua_isnoneornil(lua, 2)) {
    lua_settop(lua, 1);
    lua_pushcfunction(lua, [](lua_State* l) {
      lua_pushboolean(l, lua_lessthan(l, 1, 2));
      return 1;
    });
  }
  return call_guarded(lua);
}

int guard_unpack(lua_State* lua) {
  const auto first = luaL_optnumber(lua, 2, 1), last = luaL_optnumber(lua, 3, 0);
  if (!(std::abs(first) < INT_MAX / 2 && std::abs(last) < INT_MAX / 2))
    return luaL_error(lua, "too many results to unpack");
  return call_guarded(lua);
}

// The library overruns a buffer if the width is the lowest integer.
int guard_tohex(lua_State* lua) {
  if (lua_gettop(lua) >= 2) {
    const auto width = luaL_checknumber(lua, 2);
    lua_pushnumber(lua, std::abs(width) <= 8 ? width : std::copysign(8, width));
    lua_replace(lua, 2);
  }
  return call_guarded(lua);
}

// These two would loop billions of times without allocating memory.
int guard_rep(lua_State* lua) {
  if (lua_type(lua, 1) != LUA_TSTRING || lua_objlen(lua, 1) > 0) return call_guarded(lua);
  lua_settop(lua, 1);
  return 1;
}
int guard_insert(lua_State* lua) {
  if (lua_gettop(lua) == 3) luaL_argcheck(lua, luaL_checkint(lua, 2) >= 0, 2, "position out of bounds");
  return call_guarded(lua);
}

int guard_loadstring(lua_State* lua) {
  if (!text_at(lua, 1).starts_with(LUA_SIGNATURE[0])) return call_guarded(lua);
  lua_pushnil(lua);
  push_text(lua, "bytecode is not allowed");
  return 2;
}

int refuse_change(lua_State* lua) { return luaL_error(lua, kReadOnly); }

int guard_setmetatable(lua_State* lua) {
  const int top = lua_gettop(lua);
  if (top > 0 && luaL_getmetafield(lua, 1, "__newindex") != 0 && lua_tocfunction(lua, -1) == refuse_change) {
    push_text(lua, kReadOnly);
    return lua_error(lua);
  }
  lua_settop(lua, top);
  return call_guarded(lua);
}

// Replaces the table on top of the stack with a read-only proxy. getmetatable() of a proxy returns the proxy.
void make_read_only(lua_State* lua) {
  wrap_in_table(lua, "__index");
  lua_pushcfunction(lua, refuse_change);
  lua_setfield(lua, -2, "__newindex");
  lua_newtable(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "__metatable");
  lua_insert(lua, -2);
  lua_setmetatable(lua, -2);
}

// cjson's buffer is outside the script's memory limit, and a table can refer to one large value many times.
void measure_json(lua_State* lua, int depth, size_t& bytes) {
  bytes += 8 + (lua_type(lua, -1) == LUA_TSTRING ? lua_objlen(lua, -1) : 0);
  if (bytes > kScriptEncodedMax) luaL_error(lua, "Cannot serialise, the value is larger than 16 MiB");
  if (!lua_istable(lua, -1)) return;
  if (depth > kJsonDepthMax) luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
  luaL_checkstack(lua, 3, "JSON");
  LuaState::of(lua).count_instructions(1);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
    measure_json(lua, depth + 1, bytes);
    lua_pop(lua, 1);
    if (lua_type(lua, -1) == LUA_TSTRING) bytes += lua_objlen(lua, -1);
  }
}

// cjson frees its buffers before it raises an error of its own, but would leak them if an allocation raised one.
int call_json(lua_State* lua, std::span<char> input) {
  auto& state = LuaState::of(lua);
  lua_pushvalue(lua, lua_upvalueindex(2));
  lua_pushvalue(lua, 1);
  const bool ok = [&] {
    const LuaState::NoMemoryErrors scope(state, input);
    return lua_pcall(lua, 1, 1, 0) == 0;
  }();
  state.check();
  return ok ? 1 : luaL_error(lua, "%s", lua_tostring(lua, -1));
}

int guard_encode(lua_State* lua) {
  if (lua_gettop(lua) != 1) return call_guarded(lua);
  size_t bytes = 0;
  measure_json(lua, 1, bytes);
  LuaState::of(lua).count_buffer(bytes);
  call_json(lua, {});
  LuaState::of(lua).count_buffer(lua_objlen(lua, -1));
  return 1;
}

// The string is overwritten only when the state has stopped, so no script sees that.
int guard_decode(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_isstring(lua, 1) == 0) return call_guarded(lua);
  const auto text = text_at(lua, 1);
  return call_json(lua, {const_cast<char*>(text.data()), text.size()});
}

// Lua's generator belongs to the process. This one is private to the run, and gives Redis's numbers for a given seed.
struct Rand48 {
  uint16_t words[3];

  static Rand48& of(lua_State* lua) { return *static_cast<Rand48*>(lua_touserdata(lua, lua_upvalueindex(1))); }
  void seed(uint32_t value) { *this = {{0x330e, static_cast<uint16_t>(value), static_cast<uint16_t>(value >> 16)}}; }
};

int math_randomseed(lua_State* lua) {
  Rand48::of(lua).seed(static_cast<uint32_t>(luaL_checkinteger(lua, 1)));
  return 0;
}

int math_random(lua_State* lua) {
  double value = static_cast<double>(nrand48(Rand48::of(lua).words) % INT32_MAX) / INT32_MAX;
  const int count = lua_gettop(lua);
  if (count > 2) return luaL_error(lua, "wrong number of arguments");
  if (count > 0) {
    const double low = count == 2 ? luaL_checkint(lua, 1) : 1, high = luaL_checkint(lua, count);
    luaL_argcheck(lua, low <= high, count, "interval is empty");
    value = low + std::floor(value * (high - low + 1));
  }
  lua_pushnumber(lua, value);
  return 1;
}

void open_random(lua_State* lua, uint32_t seed) {
  static constexpr luaL_Reg kFunctions[] = {
      {"random", math_random}, {"randomseed", math_randomseed}, {nullptr, nullptr}};
  static_cast<Rand48*>(lua_newuserdata(lua, sizeof(Rand48)))->seed(seed);
  luaL_openlib(lua, "math", kFunctions, 1);
  lua_pop(lua, 1);
}

// As in Redis, an error from redis.call() is caught as its text.
int protected_call(lua_State* lua) {
  luaL_checkany(lua, 1);
  const bool ok = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0) == 0;
  if (!ok) LuaState::of(lua).check();
  if (!ok && lua_istable(lua, 1)) lua_remove(lua, push_field(lua, 1, "err") == LUA_TSTRING ? 1 : 2);
  lua_pushboolean(lua, int{ok});
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

// The standard xpcall would run its handler inside the instruction hook, where no limit applies.
int protected_call_with_handler(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_insert(lua, 1);
  const bool ok = lua_pcall(lua, 0, LUA_MULTRET, 0) == 0;
  if (!ok) LuaState::of(lua).check();
  if (ok)
    lua_remove(lua, 1);
  else
    lua_pcall(lua, 1, 1, 0);
  lua_pushboolean(lua, int{ok});
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

void open_library(lua_State* lua, lua_CFunction open, int results = 0) {
  lua_pushcfunction(lua, open);
  lua_call(lua, 0, results);
}

// The processor time of the gateway's thread. Other clients run during a script, so a difference includes their work.
int os_clock(lua_State* lua) {
  timespec used{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  lua_pushnumber(lua, static_cast<double>(used.tv_sec) + (static_cast<double>(used.tv_nsec) / 1e9));
  return 1;
}

int open_os(lua_State* lua) {
  lua_pushcfunction(lua, os_clock);
  wrap_in_table(lua, "clock");
  return 1;
}

struct OptionalLibrary {
  const char* name;
  lua_CFunction open;
};
constexpr OptionalLibrary kOptionalLibraries[] = {{"bit", luaopen_bit},
                                                  {"cjson", luaopen_cjson},
                                                  {"cmsgpack", open_cmsgpack},
                                                  {"os", open_os},
                                                  {"struct", open_struct}};

// The argument is an index in kOptionalLibraries.
int open_guarded(lua_State* lua) {
  const auto& library = kOptionalLibraries[lua_tointeger(lua, 1)];
  open_library(lua, library.open, 1);
  lua_pushvalue(lua, -1);
  lua_setglobal(lua, library.name);
  if (library.open == luaopen_bit) guard(lua, "bit", "tohex", guard_tohex);
  if (library.open == luaopen_cjson) {
    for (const char* name : {"new", "encode_sparse_array"}) {  // these would bypass guard_encode
      lua_pushnil(lua);
      lua_setfield(lua, -2, name);
    }
    guard(lua, "cjson", "encode", guard_encode);
    guard(lua, "cjson", "decode", guard_decode);
  }
  make_read_only(lua);
  return 1;
}

// A script can intercept assignments to the global table. So the library is opened in another one, and only once.
void push_optional_library(lua_State* lua, const OptionalLibrary& library) {
  lua_getfield(lua, LUA_REGISTRYINDEX, library.name);
  if (!lua_isnil(lua, -1)) return;
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  lua_pushcfunction(lua, open_guarded);
  lua_pushinteger(lua, &library - kOptionalLibraries);
  lua_newtable(lua);
  lua_replace(lua, LUA_GLOBALSINDEX);
  const bool ok = lua_pcall(lua, 1, 1, 0) == 0;
  lua_insert(lua, -2);
  lua_replace(lua, LUA_GLOBALSINDEX);
  if (!ok) lua_error(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, LUA_REGISTRYINDEX, library.name);
}

int refuse_unknown_name(lua_State* lua) {
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", luaL_checkstring(lua, 2));
}

// The __index function of the global table.
int open_on_first_use(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  for (const auto& library : kOptionalLibraries) {
    if (text_at(lua, 2) != library.name) continue;
    push_optional_library(lua, library);
    lua_pushvalue(lua, 2);
    lua_pushvalue(lua, -2);
    lua_rawset(lua, 1);
    return 1;
  }
  return refuse_unknown_name(lua);
}

// Applies to the table on top of the stack.
void handle_unknown_names(lua_State* lua, lua_CFunction handler) {
  lua_pushcfunction(lua, handler);
  wrap_in_table(lua, "__index");
  lua_setmetatable(lua, -2);
}

}  // namespace

void open_sandbox(lua_State* lua, uint32_t random_seed) {
  for (const auto open : {luaopen_base, luaopen_table, luaopen_string, luaopen_math}) open_library(lua, open);
  open_random(lua, random_seed);
  for (const char* name : {"coroutine", "dofile", "load", "loadfile", "newproxy", "print"}) {
    lua_pushnil(lua);
    lua_setglobal(lua, name);
  }
  lua_register(lua, "pcall", protected_call);
  lua_register(lua, "xpcall", protected_call_with_handler);
  guard(lua, "_G", "unpack", guard_unpack);
  guard(lua, "_G", "setmetatable", guard_setmetatable);
  guard(lua, "_G", "loadstring", guard_loadstring);
  guard(lua, "table", "insert", guard_insert);
  guard(lua, "table", "sort", guard_sort);
  guard(lua, "string", "rep", guard_rep);
  guard(lua, "string", "find", guard_find);
  guard(lua, "string", "match", guard_match);
  guard(lua, "string", "gsub", guard_gsub);
  for (const char* name : {"gmatch", "gfind"}) guard(lua, "string", name, guard_gmatch);
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  handle_unknown_names(lua, open_on_first_use);
  lua_pop(lua, 1);
}

void make_strict(lua_State* lua) {
  handle_unknown_names(lua, refuse_unknown_name);
  make_read_only(lua);
}

void push_environment(lua_State* lua) {
  lua_getglobal(lua, "redis");
  make_read_only(lua);
  lua_setglobal(lua, "redis");
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  make_read_only(lua);
  lua_pushvalue(lua, -1);
  lua_setglobal(lua, "_G");
}

void redirect_proxy(lua_State* lua, int proxy) {
  lua_getmetatable(lua, proxy);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, "__index");
  lua_pop(lua, 1);
}

}  // namespace cantle::respgate
