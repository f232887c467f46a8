#include "cmd/respgate/script/redis_api.h"

#include <utility>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/protocol/version.h"
#include "cmd/respgate/script/convert.h"
#include "cmd/respgate/script/lua_state.h"
#include "cmd/respgate/script/script_cache.h"
#include "cmd/respgate/txn/workspace.h"
#include "lib/common/base/log.h"

namespace cantle::respgate {

namespace {

constexpr size_t kScriptLogBytesMax = 1024;

base::Result<Args> command_arguments(lua_State* lua, View& view) {
  Args args;
  args.reserve(lua_gettop(lua));
  size_t bytes = 0;
  for (int i = 1; i <= lua_gettop(lua); ++i) {
    if (lua_isstring(lua, i) == 0) return refuse("Lua redis lib command arguments must be strings or integers");
    const bool number = lua_type(lua, i) == LUA_TNUMBER;
    args.push_back(number ? format_double(lua_tonumber(lua, i)) : std::string(text_at(lua, i)));
    bytes += args.back().size();
    if (bytes <= kScriptMemoryMax) continue;
    view.exceed("a command in the script is larger than 64 MiB");
    throw RunStopped();
  }
  if (args.empty()) return refuse("Please specify at least one argument for this redis lib call");
  return args;
}

base::Result<unsigned> function_flags(lua_State* lua) {
  if (!lua_istable(lua, -1))
    return refuse("flags argument to redis.register_function must be a table representing function flags");
  unsigned flags = 0;
  for (int i = 1;; ++i, lua_pop(lua, 1)) {
    lua_rawgeti(lua, -1, i);
    if (lua_isnil(lua, -1)) return flags;
    const unsigned flag = script_flag(lower(text_at(lua, -1)));
    if (flag == 0) return refuse("unknown flag given");
    flags |= flag;
  }
}

// The argument's value is on top of the stack.
base::Status read_named_argument(lua_State* lua, const std::string& name, ScriptFunction& function) {
  if (name == "function_name" || name == "description") {
    if (lua_isstring(lua, -1) == 0) return refuse(name + " argument given to redis.register_function must be a string");
    (name == "description" ? function.description.emplace() : function.name) = text_at(lua, -1);
  } else if (name == "callback") {
    if (!lua_isfunction(lua, -1))
      return refuse("callback argument given to redis.register_function must be a function");
    function.callback = luaL_ref(lua, LUA_REGISTRYINDEX);
  } else if (name == "flags") {
    TRY_ASSIGN(function.flags, function_flags(lua));
  } else {
    return refuse("unknown argument given to redis.register_function");
  }
  return base::ok();
}

base::Result<ScriptFunction> function_from_table(lua_State* lua) {
  if (!lua_istable(lua, 1))
    return refuse(
        "calling redis.register_function with a single argument is only applicable to Lua table (representing named "
        "arguments).");
  ScriptFunction function;
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_settop(lua, 2)) {
    if (lua_isstring(lua, 2) == 0) return refuse("named argument key given to redis.register_function is not a string");
    TRY(read_named_argument(lua, lower(text_at(lua, 2)), function));
  }
  if (function.name.empty()) return refuse("redis.register_function must get a function name argument");
  if (function.callback == LUA_NOREF) return refuse("redis.register_function must get a callback argument");
  return function;
}

base::Result<ScriptFunction> function_from_arguments(lua_State* lua) {
  if (lua_gettop(lua) == 1) return function_from_table(lua);
  if (lua_gettop(lua) != 2) return refuse("wrong number of arguments to redis.register_function");
  if (lua_isstring(lua, 1) == 0) return refuse("first argument to redis.register_function must be a string");
  if (!lua_isfunction(lua, 2)) return refuse("second argument to redis.register_function must be a function");
  return ScriptFunction{.name = std::string(text_at(lua, 1)), .callback = luaL_ref(lua, LUA_REGISTRYINDEX)};
}

void set_constants(lua_State* lua, std::initializer_list<std::pair<const char*, int>> constants) {
  for (const auto& [name, value] : constants) {
    lua_pushinteger(lua, value);
    lua_setfield(lua, -2, name);
  }
}

}  // namespace

RedisApi::RedisApi(lua_State* lua, View& view) : lua_(lua), view_(view), callers_db_(view.db) {
  LuaState::of(lua).api = this;
}

RedisApi::~RedisApi() { view_.db = callers_db_; }

template <RedisApi::Method kMethod, RedisApi::Returns kReturns>
void RedisApi::define(const char* name) {
  const auto function = [](lua_State* lua) {
    return static_cast<RedisApi*>(LuaState::of(lua).api)->dispatch(kMethod, kReturns);
  };
  lua_pushcfunction(lua_, function);
  lua_setfield(lua_, -2, name);
}

void RedisApi::push_table(Use use) {
  lua_createtable(lua_, 0, 32);
  push_text(lua_, kRedisVersion);
  lua_setfield(lua_, -2, "REDIS_VERSION");
  set_constants(lua_, {{"REDIS_VERSION_NUM", kRedisVersionNumber}});
  set_constants(lua_, {{"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3}});
  define<&RedisApi::log, Returns::nothing>("log");
  if (use == Use::library) return define<&RedisApi::register_function, Returns::nothing>("register_function");

  set_constants(lua_, {{"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3}});
  define<&RedisApi::command, Returns::reply>("call");
  define<&RedisApi::command, Returns::reply_or_error>("pcall");
  define<&RedisApi::error_reply, Returns::reply_or_error>("error_reply");
  define<&RedisApi::status_reply, Returns::reply_or_error>("status_reply");
  define<&RedisApi::sha1hex, Returns::reply>("sha1hex");
  define<&RedisApi::setresp, Returns::nothing>("setresp");
  define<&RedisApi::set_repl, Returns::nothing>("set_repl");
  if (use == Use::function) return;

  define<&RedisApi::replicate_commands, Returns::boolean>("replicate_commands");
  define<&RedisApi::no_debugger, Returns::boolean>("breakpoint");
  define<&RedisApi::no_debugger, Returns::nothing>("debug");
}

int RedisApi::dispatch(Method method, Returns returns) {
  const size_t reply_bytes = Reply::built_bytes;
  store_reply(method);
  lua_settop(lua_, 0);
  LuaState::of(lua_).check();
  const bool raises = reply_.kind == Reply::Kind::error && returns != Returns::reply_or_error;
  if (returns == Returns::boolean)
    lua_pushboolean(lua_, static_cast<int>(reply_.number));
  else if (raises || returns != Returns::nothing)
    push_reply(lua_, reply_, resp3_);
  reply_ = {};
  Reply::built_bytes = reply_bytes;
  return raises ? lua_error(lua_) : lua_gettop(lua_);
}

void RedisApi::store_reply(Method method) {
  const LuaState::NoMemoryErrors scope(LuaState::of(lua_));
  try {
    reply_ = reply_of((this->*method)());
  } catch (const RunStopped&) {
    reply_ = {};  // the view stays stopped, so the next check ends the script
  }
}

Outcome RedisApi::command() {
  TRY_ASSIGN(const auto args, command_arguments(lua_, view_));
  const auto* found = find_command(args[0]);
  if (found == nullptr) return refuse("Unknown Redis command called from script");
  const bool is_select = found->name == "select";
  if (is_select) select_refused_ = true;
  if (!found->accepts(args.size())) return refuse("Wrong number of args calling Redis command from script");
  if (is_select) return select(args);
  if (select_refused_ && found->uses_data()) return no_database_error();
  // As in Redis 7.2, a blocking command is allowed, and acts as if it had timed out.
  if (!std::holds_alternative<DataHandler>(found->handler) || found->has(Command::script))
    return refuse("This Redis command is not allowed from script");
  if (found->has(Command::write)) {
    if (read_only) return refuse("Write commands are not allowed from read-only scripts.");
    view_.charge(size_of(args));
  }
  Reply::built_bytes += size_of(args);  // they are freed with the reply
  return run_handler({*found, args, view_, resp3_});
}

Outcome RedisApi::select(const Args& args) {
  TRY_ASSIGN(const auto db, database_arg(args[1]));
  view_.db = db;
  select_refused_ = false;
  return Reply::ok();
}

Outcome RedisApi::status_reply() {
  if (lua_gettop(lua_) != 1 || lua_type(lua_, 1) != LUA_TSTRING) return refuse("wrong number or type of arguments");
  return Reply::status(std::string(text_at(lua_, 1)));
}

Outcome RedisApi::error_reply() {
  TRY_ASSIGN(auto reply, status_reply());
  if (reply.text.starts_with('-')) reply.text.erase(0, 1);
  return Reply::error((!reply.text.contains(' ') ? "ERR " : "") + reply.text);
}

Outcome RedisApi::sha1hex() {
  if (lua_gettop(lua_) != 1) return refuse("wrong number of arguments");
  return Reply::bulk(script_digest(text_at(lua_, 1)));
}

Outcome RedisApi::setresp() {
  if (lua_gettop(lua_) != 1) return refuse("redis.setresp() requires one argument.");
  const auto version = lua_tointeger(lua_, 1);
  if (version != 2 && version != 3) return refuse("RESP version must be 2 or 3.");
  resp3_ = version == 3;
  return Reply::null();
}

// Scripts use it to save the cost of replicating temporary keys. A transaction replicates only its final state.
Outcome RedisApi::set_repl() {
  if (lua_gettop(lua_) != 1) return refuse("redis.set_repl() requires one argument.");
  if (const auto targets = lua_tointeger(lua_, 1); targets < 0 || targets > 3)
    return refuse("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  return Reply::null();
}

Outcome RedisApi::log() {
  if (lua_gettop(lua_) < 2) return refuse("redis.log() requires two arguments or more.");
  if (lua_isstring(lua_, 1) == 0) return refuse("First argument must be a number (log level).");
  const std::string priority(text_at(lua_, 1).substr(0, 8));
  std::string text;
  for (int i = 2; i <= lua_gettop(lua_) && text.size() < kScriptLogBytesMax; ++i) {
    if (lua_isstring(lua_, i) == 0) continue;
    if (!text.empty()) text += ' ';
    text += text_at(lua_, i).substr(0, kScriptLogBytesMax - text.size());
  }
  base::log(base::Level::debug, "script_log", {{"priority", priority}, {"text", text}});
  return Reply::null();
}

Outcome RedisApi::register_function() {
  if (!loading) return refuse("redis.register_function can only be called on FUNCTION LOAD command");
  TRY_ASSIGN(const auto function, function_from_arguments(lua_));
  TRY(check_function_name(function.name));
  view_.charge(sizeof(function) + (2 * function.name.size()) +
               (function.description ? function.description->size() : 0));
  if (!functions.emplace(lower(function.name), function).second)
    return refuse("Function already exists in the library");
  return Reply::null();
}

}  // namespace cantle::respgate
