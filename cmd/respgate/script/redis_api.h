// RedisApi: the table `redis` of one script run. Its members hold what must survive a Lua error.
#pragma once

#include <map>

#include "cmd/respgate/commands/command.h"
#include "cmd/respgate/script/lua.h"

namespace cantle::respgate {

struct ScriptFunction {
  std::string name{};
  std::optional<std::string> description{};
  unsigned flags = 0;
  int callback = LUA_NOREF;  // in the Lua registry
};
using ScriptFunctions = std::map<std::string, ScriptFunction>;  // by lower-case name

class RedisApi {
 public:
  // The script's commands use `view`. The destructor undoes its SELECT.
  RedisApi(lua_State* lua, View& view);
  ~RedisApi();

  enum class Use : uint8_t { script, function, library };  // library: its top level, which registers the functions
  void push_table(Use use);
  bool resp3() const { return resp3_; }

  bool read_only = false;
  bool loading = false;  // functions may be registered
  ScriptFunctions functions;

 private:
  enum class Returns : uint8_t { reply, reply_or_error, boolean, nothing };
  using Method = Outcome (RedisApi::*)();

  template <Method kMethod, Returns kReturns>
  void define(const char* name);
  int dispatch(Method method, Returns returns);
  void store_reply(Method method);

  // These read their arguments from the stack. They raise no Lua error, and may throw RunStopped.
  Outcome command();
  Outcome select(const Args& args);
  Outcome status_reply();
  Outcome error_reply();
  Outcome sha1hex();
  Outcome setresp();
  Outcome set_repl();
  Outcome log();
  Outcome register_function();
  Outcome replicate_commands() { return Reply::integer(1); }  // only a script's effects are ever replicated
  Outcome no_debugger() { return Reply::integer(0); }

  lua_State* lua_;
  View& view_;
  const uint8_t callers_db_;
  Reply reply_;
  bool resp3_ = false, select_refused_ = false;
};

}  // namespace cantle::respgate
