// What the gateway reports about itself.
#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/caller.h"
#include "lib/io/loop.h"

namespace cantle::respgate {

namespace {

using Settings = std::vector<std::pair<std::string, std::string>>;

Reply describe_command(const Command* command) {
  if (command == nullptr) return Reply::null();
  const auto none = Reply::array({}, Reply::Kind::set);
  auto flags = none;
  if (command->has(Command::write)) flags.add(Reply::status("write"));
  if (command->has(Command::read)) flags.add(Reply::status("readonly"));
  if (command->has(Command::script) || !std::holds_alternative<DataHandler>(command->handler))
    flags.add(Reply::status("noscript"));
  if (command->has(Command::no_auth)) flags.add(Reply::status("no_auth"));
  if (command->keys.count_at > 0) flags.add(Reply::status("movablekeys"));
  return Reply::array({Reply::bulk(std::string(command->name)), Reply::integer(command->arity), flags,
                       Reply::integer(command->keys.first), Reply::integer(command->keys.last),
                       Reply::integer(command->keys.step), none, none, none, none});
}

Outcome keys_of_command(const Args& args) {
  const auto* command = find_command(args[0]);
  if (command == nullptr) return refuse("Invalid command specified");
  if (command->keys.first == 0 && command->keys.count_at == 0) return refuse("The command has no key arguments");
  if (!command->accepts(args.size())) return refuse("Invalid number of arguments specified for command");
  auto out = Reply::array();
  for (const auto at : command->key_positions(args)) out.add(Reply::bulk(args[at]));
  return out;
}

Outcome command_command(Caller&, const Args& args) {
  const auto word = args.size() > 1 ? lower(args[1]) : "info";
  if (word == "count" && args.size() == 2) return Reply::integer(all_commands().size());
  if (word == "getkeys" && args.size() > 2) return keys_of_command({args.begin() + 2, args.end()});
  if (word != "info" && (word != "list" || args.size() > 2)) return subcommand_error(args);
  if (args.size() > 2 + all_commands().size()) return arity_error("command|info");
  auto out = Reply::array();
  for (size_t i = 2; i < args.size(); ++i) out.add(describe_command(find_command(args[i])));
  if (args.size() <= 2)
    for (const auto& command : all_commands())
      out.add(word == "list" ? Reply::bulk(std::string(command.name)) : describe_command(&command));
  return out;
}

Outcome config(Caller& caller, const Args& args) {
  if (!is_word(args[1], "get") || args.size() < 3) return subcommand_error(args);
  for (const auto& pattern : args) TRY(check_pattern(pattern));
  const auto& options = caller.gateway.options;
  const Settings settings{{"appendfsync", "always"},
                          {"appendonly", "yes"},
                          {"databases", "1"},
                          {"maxclients", std::to_string(options.connections_max)},
                          {"maxmemory", "0"},
                          {"maxmemory-policy", "noeviction"},
                          {"notify-keyspace-events", ""},
                          {"save", ""},
                          {"timeout", std::to_string(base::to_ms(options.idle_timeout) / 1000)}};
  auto out = Reply::map();
  for (const auto& setting : settings)
    if (std::any_of(args.begin() + 2, args.end(), [&](const auto& p) { return glob_matches(lower(p), setting.first); }))
      out.add_pair(Reply::bulk(setting.first), Reply::bulk(setting.second), false);
  return out;
}

Outcome info(Caller& caller, const Args& args) {
  const auto& state = caller.gateway;
  const auto line = [](const char* name, auto number) { return name + (":" + std::to_string(number)) + "\r\n"; };
  const Settings sections{
      {"Server", std::string("redis_version:") + kRedisVersion +
                     "\r\nredis_mode:standalone\r\nserver_name:respgate\r\ncantle_version:" CANTLE_VERSION "\r\n" +
                     line("uptime_in_seconds", base::to_ms(state.loop.now() - state.started) / 1000)},
      {"Clients", line("connected_clients", state.connections) + line("maxclients", state.options.connections_max)},
      {"Memory",
       "maxmemory:0\r\nmaxmemory_policy:noeviction\r\n" + line("number_of_cached_scripts", state.scripts.size())},
      {"Persistence", "loading:0\r\n"},
      {"Stats", line("total_connections_received", state.connections_total) +
                    line("total_commands_processed", state.commands_total)},
      {"Replication", "role:master\r\n"},
      {"Cluster", "cluster_enabled:0\r\n"}};
  const auto asked = [&](std::string_view name) {
    return std::any_of(args.begin() + 1, args.end(), [&](const auto& arg) { return is_word(arg, name); });
  };
  const bool all = args.size() == 1 || asked("all") || asked("default") || asked("everything");
  std::string text;
  for (const auto& [name, lines] : sections)
    if (all || asked(lower(name)))
      text.append(text.empty() ? "# " : "\r\n# ").append(name).append("\r\n").append(lines);
  return Reply{.kind = Reply::Kind::verbatim, .text = "txt:" + text};
}

Outcome current_time(const Call& call) {
  return Reply::bulks(Args{std::to_string(call.view.now_ms / 1000), std::to_string(call.view.now_ms % 1000 * 1000)});
}

}  // namespace

Commands server_commands() {
  return {
      {"command", -1, 0, kNoKeys, command_command},
      {"config", -2, 0, kNoKeys, config},
      {"info", -1, 0, kNoKeys, info},
      {"time", 1, 0, kNoKeys, current_time},
  };
}

}  // namespace cantle::respgate
