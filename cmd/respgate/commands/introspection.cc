// COMMAND, which describes the command table.
#include "cmd/respgate/commands/dispatch.h"

namespace cantle::respgate {

namespace {

bool has_movable_keys(const Command& command) { return command.keys.count_at > 0 || command.keys.find != nullptr; }

Reply describe_command(const Command* command) {
  if (command == nullptr) return Reply::null();
  const auto none = Reply::array({}, Reply::Kind::set);
  const bool in_scripts = std::holds_alternative<DataHandler>(command->handler) && !command->has(Command::script);
  auto flags = none;
  for (const auto& [name, applies] : {std::pair{"write", command->has(Command::write)},
                                      {"readonly", command->has(Command::read)},
                                      {"pubsub", command->has(Command::pubsub)},
                                      {"noscript", !in_scripts && command->name != "select"},
                                      {"blocking", command->has(Command::blocking)},
                                      {"no_auth", command->has(Command::no_auth)},
                                      {"movablekeys", has_movable_keys(*command)}})
    if (applies) flags.add(Reply::status(name));
  return Reply::array({Reply::bulk(std::string(command->name)), Reply::integer(command->arity), flags,
                       Reply::integer(command->keys.first), Reply::integer(command->keys.last),
                       Reply::integer(command->keys.step), none, none, none, none});
}

Outcome command_info(const Args& args) {
  if (args.size() > 2 + all_commands().size()) return arity_error("command|info");
  auto out = Reply::array();
  for (size_t i = 2; i < args.size(); ++i) out.add(describe_command(find_command(args[i])));
  if (args.size() <= 2)
    for (const auto& command : all_commands()) out.add(describe_command(&command));
  return out;
}

Outcome command_getkeys(const Args& request) {
  const Args args(request.begin() + 2, request.end());
  const auto* command = find_command(args[0]);
  if (command == nullptr) return refuse("Invalid command specified");
  if (command->keys.first == 0 && !has_movable_keys(*command)) return refuse("The command has no key arguments");
  if (!command->accepts(args.size())) return refuse("Invalid number of arguments specified for command");
  auto out = Reply::array();
  for (const auto at : command->key_positions(args)) out.add(Reply::bulk(args[at]));
  return out;
}

Outcome command_list(const Args& args) {
  if (args.size() != 2 && (args.size() != 5 || !is_word(args[2], "filterby"))) return syntax_error();
  if (args.size() == 5 && !is_word(args[3], "pattern")) return refuse("only FILTERBY PATTERN is supported");
  const auto pattern = args.size() == 5 ? lower(args[4]) : "*";
  TRY(check_pattern(pattern));
  auto out = Reply::array();
  for (const auto& command : all_commands())
    if (glob_matches(pattern, command.name)) out.add(Reply::bulk(std::string(command.name)));
  return out;
}

Outcome command_count(const Args&) { return Reply::integer(all_commands().size()); }

Outcome command_command(Caller&, const Args& args) {
  static constexpr SubcommandRow<Outcome (*)(const Args&)> kRows[] = {
      {"COUNT", 2, command_count},
      {"GETKEYS command [argument ...]", -3, command_getkeys},
      {"INFO [command ...]", -2, command_info},
      {"LIST [FILTERBY PATTERN pattern]", -2, command_list},
  };
  return args.size() == 1 ? command_info(args) : dispatch_subcommand(kRows, args, args);
}

}  // namespace

Commands introspection_commands() { return {{"command", -1, 0, kNoKeys, command_command}}; }

}  // namespace cantle::respgate
