#include "cmd/respgate/script/interpreter.h"

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/script/convert.h"
#include "cmd/respgate/script/sandbox.h"
#include "cmd/respgate/script/script_cache.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr const char* kMainFunction = "main";  // in the registry

struct ScriptInput {
  std::span<const std::string> keys{}, values{};
};

base::Result<ScriptInput> script_input(const Args& args) {
  const auto rest = std::span(args).subspan(3);
  TRY_ASSIGN(const auto keys, integer_arg(args[2]));
  if (keys > std::ssize(rest)) return refuse("Number of keys can't be greater than number of args");
  if (keys < 0) return refuse("Number of keys can't be negative");
  return ScriptInput{rest.first(keys), rest.subspan(keys)};
}

void push_strings(lua_State* lua, std::span<const std::string> values) {
  lua_createtable(lua, static_cast<int>(values.size()), 0);
  int index = 0;
  for (const auto& value : values) {
    LuaState::of(lua).count_step();
    push_text(lua, value);
    lua_rawseti(lua, -2, ++index);
  }
}

void add_valkey_alias(lua_State* lua, int globals) {
  lua_getfield(lua, globals, "redis");
  lua_setfield(lua, globals, "server");
}

// Its members hold everything that must survive a Lua error.
class Interpreter {
 public:
  Interpreter(View& view, const Script& script, RedisApi::Use use)
      : view_(view),
        state_(
            view.script.cache != nullptr ? view.script.cache->memory_in_use : own_memory_, view.script_instructions,
            [this] { return may_continue(); },
            view.script.cache != nullptr ? view.script.cache->images.acquire(script, use != RedisApi::Use::script)
                                         : nullptr),
        api_(state_.get(), view) {
    loaded_ = state_.prepare([&](lua_State* lua) { load(lua, script, use); });
  }
  ~Interpreter() { view_.workspace.script_bytes = 0; }

  Outcome run_script(const Call& call, const Script& script) {
    TRY_ASSIGN(const auto input, script_input(call.args));
    api_.read_only = call.command.has(Command::read) || (script.flags.value_or(0) & kScriptNoWrites) != 0;
    if ((script.flags.value_or(0) & kScriptAllowOom) != 0) view_.drain.allow();
    execute([&](lua_State* lua) {
      push_strings(lua, input.keys);
      lua_setglobal(lua, "KEYS");
      push_strings(lua, input.values);
      lua_setglobal(lua, "ARGV");
      push_main(lua);
      invoke(lua, 0);
    });
    return outcome(script.digest, "@user_script");
  }

  base::Result<ScriptFunctions> load_library() {
    api_.loading = true;
    execute([&](lua_State* lua) {
      push_main(lua);
      // The top level sees no other global variable, so it registers the same functions on every run.
      api_.push_table(RedisApi::Use::library);
      make_strict(lua);
      wrap_in_table(lua, "redis");
      add_valkey_alias(lua, lua_gettop(lua));
      make_strict(lua);
      redirect_proxy(lua, 1);
      invoke(lua, 0);
      lua_pushvalue(lua, LUA_GLOBALSINDEX);
      redirect_proxy(lua, 1);
    });
    api_.loading = false;
    if (failed_) return refuse("Error registering functions: " + reply_.text);
    return std::move(api_.functions);
  }

  Outcome run_function(const Call& call, const ScriptFunction& function) {
    if (!parse_integer(call.args[2])) return refuse("Bad number of keys provided");
    TRY_ASSIGN(const auto input, script_input(call.args));
    api_.read_only = (function.flags & kScriptNoWrites) != 0;
    if (call.command.has(Command::read) && !api_.read_only)
      return refuse("Can not execute a script with write flag using *_ro command.");
    if ((function.flags & kScriptAllowOom) != 0) view_.drain.allow();
    execute([&](lua_State* lua) {
      lua_rawgeti(lua, LUA_REGISTRYINDEX, function.callback);
      push_strings(lua, input.keys);
      push_strings(lua, input.values);
      invoke(lua, 2);
    });
    return outcome(function.name, "@user_function");
  }

 private:
  bool may_continue() {
    view_.workspace.script_bytes = state_.memory();
    try {
      view_.check_time();
    } catch (const RunStopped&) {
      return false;
    }
    return !view_.stopped();
  }

  // The result may be saved in an image, so it must not depend on the run.
  void load(lua_State* lua, const Script& script, RedisApi::Use use) {
    lua_gc(lua, LUA_GCSTOP, 0);  // this makes almost no garbage
    open_sandbox(lua, 0);
    api_.push_table(use);
    lua_setglobal(lua, "redis");
    push_environment(lua);
    add_valkey_alias(lua, LUA_GLOBALSINDEX);
    if (luaL_loadbuffer(lua, script.bytecode.data(), script.bytecode.size(), "script") != 0) lua_error(lua);
    lua_pushvalue(lua, -2);
    lua_setfenv(lua, -2);
    lua_setfield(lua, LUA_REGISTRYINDEX, kMainFunction);
    lua_gc(lua, LUA_GCCOLLECT, 0);  // restarts the collector, which then waits until the heap has doubled
  }

  // Pushes the environment and the main function.
  void push_main(lua_State* lua) {
    lua_getglobal(lua, "math");
    lua_getfield(lua, -1, "randomseed");
    lua_pushinteger(lua, static_cast<uint32_t>(view_.random.u64()));
    lua_call(lua, 1, 0);
    lua_getfield(lua, LUA_REGISTRYINDEX, kMainFunction);
    lua_getfenv(lua, -1);
    lua_replace(lua, -3);
  }

  // Calls the function below the arguments, and converts its result or error to reply_.
  void invoke(lua_State* lua, int arguments) {
    const int handler = lua_gettop(lua) - arguments;
    lua_pushlightuserdata(lua, &error_line_);
    lua_pushcclosure(lua, describe_error, 1);
    lua_insert(lua, handler);
    failed_ = lua_pcall(lua, arguments, 1, handler) != 0;
    pop_reply(lua, api_.resp3(), reply_);
  }

  static int describe_error(lua_State* lua) {
    lua_Debug frame{};
    for (int level = 1; lua_getstack(lua, level, &frame) != 0; ++level)
      if (lua_getinfo(lua, "l", &frame) != 0 && frame.currentline > 0) break;
    *static_cast<int*>(lua_touserdata(lua, lua_upvalueindex(1))) = frame.currentline;
    if (lua_istable(lua, 1)) return 1;
    lua_pushfstring(lua, "ERR %s", lua_isstring(lua, 1) != 0 ? lua_tostring(lua, 1) : luaL_typename(lua, 1));
    wrap_in_table(lua, "err");
    return 1;
  }

  void execute(const std::function<void(lua_State*)>& body) {
    reply_ = {};
    if (!loaded_ || !state_.protect(body)) failed_ = true;
    if (failed_ && reply_.kind != Reply::Kind::error) reply_ = Reply::error("ERR unknown error");
    switch (state_.stopped()) {
      case LuaState::Stop::none: return;
      case LuaState::Stop::owner: break;
      case LuaState::Stop::instructions: view_.exceed("the script ran over 50 million instructions"); break;
      case LuaState::Stop::memory: view_.exceed("the script needs more than 64 MiB of memory"); break;
      case LuaState::Stop::total_memory:
        view_.workspace.stop({Stop::Cause::request,
                              {base::Code::overloaded,
                               "the gateway's running scripts need more than 256 MiB of memory together; retry later, "
                               "or add a gateway"}});
    }
    throw RunStopped();
  }

  Outcome outcome(const std::string& name, const char* chunk) {
    if (!failed_) return std::move(reply_);
    return base::fail(base::Code::invalid,
                      reply_.text + " script: " + name + ", on " + chunk + ":" + std::to_string(error_line_) + ".");
  }

  View& view_;
  size_t own_memory_ = 0;
  LuaState state_;
  RedisApi api_;
  Reply reply_;
  bool loaded_ = false, failed_ = false;
  int error_line_ = 0;
};

}  // namespace

Outcome run_script(const Call& call, const Script& script) {
  return Interpreter(call.view, script, RedisApi::Use::script).run_script(call, script);
}

Outcome run_function(const Call& call, const Script& library) {
  Interpreter interpreter(call.view, library, RedisApi::Use::function);
  TRY_ASSIGN(const auto functions, interpreter.load_library());
  const auto found = functions.find(lower(call.args[1]));
  if (found == functions.end()) return refuse("Function not found");
  return interpreter.run_function(call, found->second);
}

base::Result<ScriptFunctions> functions_of(View& view, const Script& library) {
  return Interpreter(view, library, RedisApi::Use::function).load_library();
}

}  // namespace cantle::respgate
