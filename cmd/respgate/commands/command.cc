#include "cmd/respgate/commands/command.h"

#include <algorithm>
#include <unordered_map>

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

std::vector<size_t> Command::key_positions(const Args& args) const {
  std::vector<size_t> positions;
  const auto last = keys.last < 0 ? std::ssize(args) + keys.last : keys.last;
  for (int i = keys.first; i > 0 && i <= last; i += keys.step) positions.push_back(i);
  const auto count = keys.count_at > 0 ? parse_integer(args[keys.count_at]).value_or(0) : 0;
  for (int i = 1; i <= count && keys.count_at + i < std::ssize(args); ++i) positions.push_back(keys.count_at + i);
  if (keys.find != nullptr) std::ranges::copy(keys.find(args), std::back_inserter(positions));
  return positions;
}

std::span<const Command> all_commands() {
  static const auto table = [] {
    Commands all;
    for (const auto family :
         {string_commands,      key_commands,          hash_commands,      list_commands,         set_commands,
          sorted_set_commands,  sorted_range_commands, combining_commands, sampling_commands,     script_commands,
          connection_commands,  transaction_commands,  server_commands,    keyspace_commands,     bit_commands,
          lcs_commands,         sort_commands,         stream_commands,    stream_group_commands, stream_info_commands, geo_commands,
          hyperloglog_commands, dump_commands,         function_commands,  pubsub_commands,       client_commands,
          info_commands,        introspection_commands})
      for (const auto& command : family()) all.push_back(command);
    return all;
  }();
  return table;
}

const Command* find_command(std::string_view name) {
  static const auto by_name = [] {
    std::unordered_map<std::string_view, const Command*> index;
    for (const auto& command : all_commands()) index.emplace(command.name, &command);
    return index;
  }();
  const auto found = by_name.find(lower(name.substr(0, 32)));
  return found == by_name.end() ? nullptr : found->second;
}

}  // namespace cantle::respgate
