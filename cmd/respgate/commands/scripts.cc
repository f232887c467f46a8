// EVAL and SCRIPT. The script cache is consulted when a command is admitted, so EVALSHA gets here with the source.
#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/script/script.h"
#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

namespace {

Outcome eval(const Call& call) {
  const auto rest = std::span(call.args).subspan(3);
  TRY_ASSIGN(const auto keys, integer_arg(call.args[2]));
  if (keys > std::ssize(rest)) return refuse("Number of keys can't be greater than number of args");
  if (keys < 0) return refuse("Number of keys can't be negative");
  return run_script(call, rest.first(keys), rest.subspan(keys));
}

Outcome script(Caller& caller, const Args& args) {
  auto& cache = caller.gateway.scripts;
  if (is_word(args[1], "load") && args.size() == 3) return cache.add(args[2]).map(Reply::bulk);
  if (is_word(args[1], "exists") && args.size() > 2) {
    auto out = Reply::array();
    for (const auto& digest : std::span(args).subspan(2)) out.add(Reply::integer(cache.find(lower(digest)) != nullptr));
    return out;
  }
  if (is_word(args[1], "kill") && args.size() == 2)
    return base::fail(base::Code::invalid, "NOTBUSY No scripts in execution right now.");
  if (!is_word(args[1], "flush")) return subcommand_error(args);
  if (!is_flush_mode(std::span(args).subspan(2))) return refuse("SCRIPT FLUSH only support SYNC|ASYNC option");
  cache.clear();
  return Reply::ok();
}

}  // namespace

Commands script_commands() {
  constexpr Command::Keys kScriptKeys{.count_at = 2};
  return {
      {"eval", -3, Command::script, kScriptKeys, eval},
      {"eval_ro", -3, Command::script | kRead, kScriptKeys, eval},
      {"evalsha", -3, Command::script, kScriptKeys, eval},
      {"evalsha_ro", -3, Command::script | kRead, kScriptKeys, eval},
      {"script", -2, 0, kNoKeys, script},
  };
}

}  // namespace cantle::respgate
