// EVAL, SCRIPT, FCALL and FUNCTION.
#include "cmd/respgate/shared/scripts.h"
#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/script/interpreter.h"
#include "cmd/respgate/script/libraries.h"
#include "cmd/respgate/script/node_calls.h"
#include "cmd/respgate/server/caller.h"
#include "cmd/respgate/server/prerequisites.h"

namespace cantle::respgate {

namespace {

// A script never blocks the gateway, and ends at its limits.
Outcome not_busy() { return base::fail(base::Code::invalid, "NOTBUSY No scripts in execution right now."); }

Outcome eval(const Call& call) {
  if (const auto resolved = call.view.script.script) return run_script(call, *resolved);
  TRY_ASSIGN(const auto compiled, compile_script(call.args[1]));
  return run_script(call, *compiled);
}

Outcome script_load(Caller& caller, const Args& args) {
  TRY_ASSIGN(const auto compiled, caller.gateway.scripts.add(args[2], caller.table->principal()));
  share_script(caller, args[2], true);
  return Reply::bulk(compiled->digest);
}

Outcome script_exists(Caller& caller, const Args& args) {
  auto out = Reply::array();
  for (const auto& digest : std::span(args).subspan(2))
    out.add(Reply::integer(caller.gateway.scripts.find(lower(digest), caller.table->principal()) != nullptr));
  return out;
}

Outcome script_flush(Caller& caller, const Args& args) {
  if (!is_flush_mode(std::span(args).subspan(2))) return refuse("SCRIPT FLUSH only support SYNC|ASYNC option");
  auto& scripts = caller.gateway.scripts;
  caller.is_operator ? scripts.clear() : scripts.release(caller.table->principal());
  flush_shared_scripts(caller);
  return Reply::ok();
}

Outcome script_command(Caller& caller, const Args& args) {
  static constexpr SubcommandRow<LocalHandler> kRows[] = {
      {"EXISTS <sha1>...", -3, script_exists},
      {"FLUSH [ASYNC|SYNC]", -2, script_flush},
      {"KILL", 2, [](Caller&, const Args&) { return not_busy(); }},
      {"LOAD <script>", 3, script_load},
  };
  return dispatch_subcommand(kRows, args, caller, args);
}

Outcome fcall(const Call& call) {
  TRY_ASSIGN(const auto libraries, Libraries::read(call.view));
  const auto* entry = libraries.find_function(call.args[1]);
  if (entry == nullptr) return refuse("Function not found");
  TRY_ASSIGN(const auto library, libraries.compiled(*entry));
  return run_function(call, *library);
}

Outcome function_load(const Call& call) {
  const auto options = std::span(call.args).subspan(2, call.args.size() - 3);
  for (const auto& option : options)
    if (!is_word(option, "replace")) return refuse("Unknown option given: " + option);
  TRY_ASSIGN(auto libraries, Libraries::read(call.view));
  TRY(libraries.add(std::span(call.args).last(1), !options.empty()));
  libraries.save();
  return library_name(call.args.back()).transform(Reply::bulk);
}

Outcome function_delete(const Call& call) {
  TRY_ASSIGN(auto libraries, Libraries::read(call.view));
  if (!libraries.erase(call.args[2])) return refuse("Library not found");
  libraries.save();
  return Reply::ok();
}

Outcome function_flush(const Call& call) {
  if (!is_flush_mode(std::span(call.args).subspan(2))) return refuse("FUNCTION FLUSH only supports SYNC|ASYNC option");
  Libraries::flushed(call.view).save();
  return Reply::ok();
}

Outcome function_dump(const Call& call) {
  TRY_ASSIGN(const auto libraries, Libraries::read(call.view));
  std::vector<std::string> codes;
  for (const auto& [name, entry] : libraries.index()) {
    TRY_ASSIGN(codes.emplace_back(), libraries.code(entry));
  }
  return Reply::bulk(dump_functions(codes));
}

Outcome function_restore(const Call& call) {
  if (call.args.size() > 4) return arity_error("function|restore");
  const auto policy = call.args.size() == 4 ? lower(call.args[3]) : "append";
  if (policy != "append" && policy != "replace" && policy != "flush")
    return refuse("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  TRY_ASSIGN(const auto codes, restore_functions(call.args[2]));
  TRY_ASSIGN(auto libraries, policy == "flush" ? Libraries::flushed(call.view) : Libraries::read(call.view));
  TRY(libraries.add(codes, policy == "replace"));
  libraries.save();
  return Reply::ok();
}

bool has_libraries(View& view, std::span<const std::string> codes) {
  const auto libraries = Libraries::read(view);
  return libraries && std::ranges::all_of(codes, [&](const std::string& code) {
           const auto found = libraries->index().find(library_name(code).value_or(""));
           return found != libraries->index().end() && found->second.digest == script_digest(code);
         });
}

bool is_loaded(const Call& call) { return has_libraries(call.view, std::span(call.args).last(1)); }

bool is_restored(const Call& call) {
  const auto codes = restore_functions(call.args[2]);
  return codes && has_libraries(call.view, *codes);
}

bool is_deleted(const Call& call) {
  const auto libraries = Libraries::read(call.view);
  return libraries && !libraries->index().contains(call.args[2]);
}

template <DataHandler kChange, bool (*kInEffect)(const Call&)>
Outcome on_each_node(const Call& call) {
  return run_once_per_cluster(call, kChange, kInEffect);
}

Outcome describe_library(View& view, const std::string& name, const Script& library) {
  TRY_ASSIGN(const auto functions, functions_of(view, library));
  auto list = Reply::array();
  for (const auto& [key, function] : functions) {
    auto flags = Reply::array({}, Reply::Kind::set);
    for (const auto flag : kScriptFlags)
      if ((function.flags & script_flag(flag)) != 0) flags.add(Reply::status(std::string(flag)));
    list.add(Reply::map({Reply::bulk("name"), Reply::bulk(function.name), Reply::bulk("description"),
                         function.description ? Reply::bulk(*function.description) : Reply::null(),
                         Reply::bulk("flags"), flags}));
  }
  return Reply::map({Reply::bulk("library_name"), Reply::bulk(name), Reply::bulk("engine"), Reply::bulk("LUA"),
                     Reply::bulk("functions"), list});
}

Outcome function_list(const Call& call) {
  bool with_code = false;
  std::optional<std::string> pattern;
  for (size_t i = 2; i < call.args.size(); ++i) {
    if (!with_code && is_word(call.args[i], "withcode")) {
      with_code = true;
      continue;
    }
    if (pattern || !is_word(call.args[i], "libraryname")) return refuse("Unknown argument " + call.args[i]);
    if (++i == call.args.size()) return refuse("library name argument was not given");
    TRY(check_pattern(pattern.emplace(lower(call.args[i]))));
  }
  TRY_ASSIGN(const auto libraries, Libraries::read(call.view));
  auto out = Reply::array();
  for (const auto& [name, entry] : libraries.index()) {
    if (pattern && !glob_matches(*pattern, lower(name))) continue;
    TRY_ASSIGN(const auto library, libraries.compiled(entry));
    TRY_ASSIGN(auto described, describe_library(call.view, name, *library));
    if (with_code) {
      TRY_ASSIGN(auto code, libraries.code(entry));
      described.add_pair(Reply::bulk("library_code"), Reply::bulk(std::move(code)), false);
    }
    out.add(std::move(described));
  }
  return out;
}

Outcome function_stats(const Call& call) {
  TRY_ASSIGN(const auto libraries, Libraries::read(call.view));
  size_t functions = 0;
  for (const auto& [name, entry] : libraries.index()) functions += entry.functions.size();
  const auto counts = Reply::map({Reply::bulk("libraries_count"), Reply::integer(libraries.index().size()),
                                  Reply::bulk("functions_count"), Reply::integer(functions)});
  return Reply::map(
      {Reply::bulk("running_script"), Reply::null(), Reply::bulk("engines"), Reply::map({Reply::bulk("LUA"), counts})});
}

Outcome function_command(const Call& call) {
  static constexpr SubcommandRow<DataHandler> kRows[] = {
      {"DELETE <library>", 3, on_each_node<function_delete, is_deleted>},
      {"DUMP", 2, function_dump},
      {"FLUSH [ASYNC|SYNC]", -2, function_flush},
      {"KILL", 2, [](const Call&) { return not_busy(); }},
      {"LIST [LIBRARYNAME <pattern>] [WITHCODE]", -2, function_list},
      {"LOAD [REPLACE] <code>", -3, on_each_node<function_load, is_loaded>},
      {"RESTORE <payload> [APPEND|FLUSH|REPLACE]", -3, on_each_node<function_restore, is_restored>},
      {"STATS", 2, function_stats},
  };
  return dispatch_subcommand(kRows, call.args, call);
}

constexpr Command::Keys kScriptKeys{.count_at = 2};

Prerequisite before_script(const Caller&, const Args& args) {
  return is_word(args[1], "flush") ? refresh_access : nullptr;
}

}  // namespace

Commands script_commands() {
  return {
      {"eval", -3, Command::script | Command::hidden_keys, kScriptKeys, eval},
      {"eval_ro", -3, Command::script | kRead | Command::hidden_keys, kScriptKeys, eval},
      {"evalsha", -3, Command::script | Command::hidden_keys, kScriptKeys, eval},
      {"evalsha_ro", -3, Command::script | kRead | Command::hidden_keys, kScriptKeys, eval},
      {.name = "script", .arity = -2, .handler = script_command, .prerequisite = before_script},
  };
}

Commands function_commands() {
  return {
      {"fcall", -3, Command::script, kScriptKeys, fcall},
      {"fcall_ro", -3, Command::script | kRead, kScriptKeys, fcall},
      {"function", -2, Command::script | Command::per_node, kNoKeys, function_command, WriteKind::adds},
  };
}

}  // namespace cantle::respgate
