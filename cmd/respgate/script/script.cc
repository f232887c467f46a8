#include "cmd/respgate/script/script.h"

#include <algorithm>
#include <cstdlib>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/script/convert.h"
#include "cmd/respgate/script/sandbox.h"
#include "cmd/respgate/script/script_cache.h"
#include "lib/base/log.h"

namespace cantle::respgate {

namespace {

constexpr int kHookInterval = 100;  // instructions
constexpr size_t kScriptLogBytesMax = 1024;

struct Source {
  std::string_view code{};
  bool no_writes = false;
};

// Removes a first line such as "#!lua flags=no-writes". The other flags have no meaning on a gateway.
base::Result<Source> parse_source(std::string_view text) {
  if (text.starts_with('\033')) return refuse("Error compiling script (new function): bytecode is not allowed");
  if (!text.starts_with("#!")) return Source{text};
  const size_t end = text.find('\n');
  if (end == std::string_view::npos) return refuse("Invalid script shebang");
  Source source{text.substr(end)};
  auto line = text.substr(0, text.find_last_not_of(" \r\n", end) + 1);
  const auto take = [&](char separator) {
    const auto word = line.substr(0, line.find(separator));
    line.remove_prefix(std::min(line.size(), word.size() + 1));
    return std::string(word);
  };
  if (const auto engine = take(' '); engine != "#!lua") return refuse("Unexpected engine in script shebang: " + engine);
  if (!line.empty() && !line.starts_with("flags=")) return refuse("Unknown lua shebang option: " + take(' '));
  for (take('='); !line.empty();) {
    const auto flag = take(',');
    if (flag == "no-writes")
      source.no_writes = true;
    else if (flag != "allow-oom" && flag != "allow-stale" && flag != "no-cluster" && flag != "allow-cross-slot-keys")
      return refuse("Unexpected flag in script shebang: " + flag);
  }
  return source;
}

// Its members hold everything that must survive a Lua error.
class Interpreter {
 public:
  Interpreter() : lua_(lua_newstate(allocate, this)) {}
  ~Interpreter() { lua_close(lua_); }
  Interpreter(const Interpreter&) = delete;
  Interpreter& operator=(const Interpreter&) = delete;

  base::Status compile(const std::string& text) {
    TRY_ASSIGN(source_, parse_source(text));
    if (luaL_loadbuffer(lua_, source_.code.data(), source_.code.size(), "@user_script") != 0)
      return refuse("Error compiling script (new function): " + std::string(text_at(lua_, -1)));
    return base::ok();
  }

  Outcome run(const Call& call, std::span<const std::string> keys, std::span<const std::string> args) {
    TRY(compile(call.args[1]));
    call_ = &call;
    keys_ = keys;
    argv_ = args;
    lua_sethook(lua_, hook, LUA_MASKCOUNT | LUA_MASKCALL, kHookInterval);
    lua_pushcfunction(lua_, execute);
    lua_insert(lua_, -2);
    const bool ok = lua_pcall(lua_, 1, 0, 0) == 0;
    must_stop();
    if (ok && !failed_) return std::move(reply_);
    if (reply_.kind != Reply::Kind::error) reply_ = Reply::error("ERR unknown error");
    return base::fail(base::Code::invalid, reply_.text + " script: " + script_digest(call.args[1]) +
                                               ", on @user_script:" + std::to_string(error_line_) + ".");
  }

  static uint64_t& instructions(lua_State* lua) { return of(lua).call_->view.script_instructions; }
  static void count(lua_State* lua, uint64_t more) {
    instructions(lua) += more;
    stop_if_needed(lua);
  }

 private:
  static Interpreter& of(lua_State* lua) {
    void* self = nullptr;
    lua_getallocf(lua, &self);
    return *static_cast<Interpreter*>(self);
  }

  static void* allocate(void* self, void* block, size_t old_size, size_t size) {
    auto& in = *static_cast<Interpreter*>(self);
    if (size > old_size && in.memory_ + size - old_size > kScriptMemoryMax) {
      if (in.call_ != nullptr) in.call_->view.exceed("the script needs more than 64 MiB of memory");
      return nullptr;
    }
    in.memory_ += size - old_size;
    if (size > 0) return std::realloc(block, size);
    std::free(block);
    return nullptr;
  }

  bool must_stop() {
    auto& view = call_->view;
    view.check_time();
    if (view.script_instructions > kScriptInstructionsMax) view.exceed("the script ran over 50 million instructions");
    return view.exceeded() || !view.missing().empty();
  }

  // Once stopped, every instruction raises an error, so that pcall cannot keep the script running.
  static void stop_if_needed(lua_State* lua) {
    if (!of(lua).must_stop()) return;
    lua_sethook(lua, hook, LUA_MASKCOUNT, 1);
    lua_pushnil(lua);
    lua_error(lua);
  }

  // Calls count too, because a library function that calls other library functions runs no instructions.
  static void hook(lua_State* lua, lua_Debug* info) {
    if (info->event == LUA_HOOKCOUNT)
      count(lua, kHookInterval);
    else if (++instructions(lua) % kHookInterval == 0)
      stop_if_needed(lua);
  }

  static int execute(lua_State* lua) {
    auto& in = of(lua);
    open_sandbox(lua);
    open_redis(lua);
    set_list(lua, "KEYS", in.keys_);
    set_list(lua, "ARGV", in.argv_);
    push_environment(lua);
    lua_setfenv(lua, 1);
    lua_pushcfunction(lua, describe_error);
    lua_pushvalue(lua, 1);
    in.failed_ = lua_pcall(lua, 0, 1, -2) != 0;
    in.reply_ = {};
    pop_reply(lua, in.resp3_, in.reply_);
    return 0;
  }

  static int describe_error(lua_State* lua) {
    lua_Debug frame{};
    for (int level = 1; lua_getstack(lua, level, &frame) != 0; ++level)
      if (lua_getinfo(lua, "l", &frame) != 0 && frame.currentline > 0) break;
    of(lua).error_line_ = frame.currentline;
    if (lua_istable(lua, 1)) return 1;
    lua_pushfstring(lua, "ERR %s", lua_isstring(lua, 1) != 0 ? lua_tostring(lua, 1) : luaL_typename(lua, 1));
    wrap_in_table(lua, "err");
    return 1;
  }

  static void set_list(lua_State* lua, const char* name, std::span<const std::string> values) {
    lua_newtable(lua);
    int index = 0;
    for (const auto& value : values) {
      push_text(lua, value);
      lua_rawseti(lua, -2, ++index);
    }
    lua_setglobal(lua, name);
  }

  // Adapts a member that reads its arguments from the stack without raising an error.
  template <Outcome (Interpreter::*kFunction)(), bool kRaise = true>
  static int bind(lua_State* lua) {
    auto& in = of(lua);
    in.reply_ = reply_of((in.*kFunction)());
    lua_settop(lua, 0);
    stop_if_needed(lua);
    push_reply(lua, in.reply_, in.resp3_);
    if (kRaise && in.reply_.kind == Reply::Kind::error) return lua_error(lua);
    return 1;
  }

  static void open_redis(lua_State* lua) {
    static constexpr luaL_Reg kFunctions[] = {{"call", bind<&Interpreter::command>},
                                              {"pcall", bind<&Interpreter::command, false>},
                                              {"error_reply", bind<&Interpreter::error_reply, false>},
                                              {"status_reply", bind<&Interpreter::status_reply, false>},
                                              {"sha1hex", bind<&Interpreter::sha1hex>},
                                              {"setresp", bind<&Interpreter::setresp>},
                                              {"log", bind<&Interpreter::log>},
                                              {"replicate_commands", bind<&Interpreter::replicate_commands>},
                                              {nullptr, nullptr}};
    luaL_register(lua, "redis", kFunctions);
    int level = 0;
    for (const char* name : {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"}) {
      lua_pushinteger(lua, level++);
      lua_setfield(lua, -2, name);
    }
    lua_pop(lua, 1);
  }

  base::Result<Args> arguments() {
    Args args;
    for (int i = 1; i <= lua_gettop(lua_) && !call_->view.exceeded(); ++i) {
      if (lua_isstring(lua_, i) == 0) return refuse("Lua redis lib command arguments must be strings or integers");
      const bool number = lua_type(lua_, i) == LUA_TNUMBER;
      args.push_back(number ? format_double(lua_tonumber(lua_, i)) : std::string(text_at(lua_, i)));
      call_->view.charge(sizeof(std::string) + args.back().size());
    }
    return args;
  }

  Outcome command() {
    TRY_ASSIGN(const auto args, arguments());
    if (args.empty()) return refuse("Please specify at least one argument for this redis lib call");
    const auto* found = find_command(args[0]);
    if (found == nullptr) return refuse("Unknown Redis command called from script");
    if (found->name == "select") select_refused_ = !select_database(args);
    if (select_refused_ && found->uses_data()) return no_database_error();
    if (!found->accepts(args.size())) return refuse("Wrong number of args calling Redis command from script");
    const auto* handler = std::get_if<DataHandler>(&found->handler);
    if (handler == nullptr || found->has(Command::script))
      return refuse("This Redis command is not allowed from script");
    if (found->has(Command::write) && (source_.no_writes || call_->command.has(Command::read)))
      return refuse("Write commands are not allowed from read-only scripts.");
    auto outcome = (*handler)({*found, args, call_->view, resp3_});
    if (outcome && outcome->oversized()) call_->view.exceed("a reply in the script is larger than 64 MiB");
    return outcome;
  }

  Outcome status_reply() {
    if (lua_gettop(lua_) != 1 || lua_type(lua_, 1) != LUA_TSTRING) return refuse("wrong number or type of arguments");
    return Reply::status(std::string(text_at(lua_, 1)));
  }

  Outcome error_reply() {
    TRY_ASSIGN(auto reply, status_reply());
    if (reply.text.starts_with('-')) reply.text.erase(0, 1);
    return Reply::error((reply.text.find(' ') == std::string::npos ? "ERR " : "") + reply.text);
  }

  Outcome sha1hex() {
    if (lua_gettop(lua_) != 1) return refuse("wrong number of arguments");
    return Reply::bulk(script_digest(arguments().value_or(Args{""}).front()));
  }

  Outcome setresp() {
    if (lua_gettop(lua_) != 1) return refuse("redis.setresp() requires one argument.");
    const auto version = lua_tointeger(lua_, 1);
    if (version != 2 && version != 3) return refuse("RESP version must be 2 or 3.");
    resp3_ = version == 3;
    return Reply::null();
  }

  Outcome log() {
    TRY_ASSIGN(const auto args, arguments());
    if (args.size() < 2) return refuse("redis.log() requires two arguments or more.");
    std::string text = args[1];
    for (const auto& word : std::span(args).subspan(2)) text.append(" ").append(word);
    base::log(base::Level::debug, "script_log",
              {{"priority", args[0].substr(0, 8)}, {"text", text.substr(0, kScriptLogBytesMax)}});
    return Reply::null();
  }

  Outcome replicate_commands() { return Reply::integer(1); }  // only a script's effects are ever replicated

  size_t memory_ = 0;
  const Call* call_ = nullptr;
  lua_State* lua_;
  Source source_;
  std::span<const std::string> keys_, argv_;
  Reply reply_;
  bool resp3_ = false, failed_ = false, select_refused_ = false;
  int error_line_ = 0;
};

}  // namespace

uint64_t instructions_left(lua_State* lua) {
  return kScriptInstructionsMax - std::min(kScriptInstructionsMax, Interpreter::instructions(lua));
}

void count_instructions(lua_State* lua, uint64_t count) { Interpreter::count(lua, count); }

base::Status check_script(const std::string& source) { return Interpreter().compile(source); }

Outcome run_script(const Call& call, std::span<const std::string> keys, std::span<const std::string> args) {
  for (const auto& key : keys) call.view.entry(key);
  if (!call.view.missing().empty()) return Reply::null();
  return Interpreter().run(call, keys, args);
}

}  // namespace cantle::respgate
