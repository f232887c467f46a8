// Dispatch of subcommands, with HELP and the errors of Redis.
#pragma once

#include <absl/strings/ascii.h>
#include <algorithm>

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

template <class Handler>
struct SubcommandRow {
  std::string_view usage;  // its line in HELP, which starts with its name
  int arity = 0;           // as in Command
  Handler handler = nullptr;
};

// Calls the handler that args[1] names with `context`.
template <class Handler, size_t kCount, class... Context>
Outcome dispatch_subcommand(const SubcommandRow<Handler> (&rows)[kCount], const Args& args, Context&... context) {
  const auto wrong_arity = [&] { return arity_error(lower(args[0] + '|' + args[1])); };
  for (const auto& row : rows) {
    if (!is_word(args[1], lower(row.usage.substr(0, row.usage.find(' '))))) continue;
    if (!Command{row.usage, row.arity}.accepts(args.size())) return wrong_arity();
    return row.handler(context...);
  }
  if (!is_word(args[1], "help")) {
    const auto name = absl::AsciiStrToUpper(args[0]);
    return refuse("unknown subcommand '" + args[1].substr(0, 128) + "'. Try " + name + " HELP.");
  }
  if (args.size() > 2) return wrong_arity();
  auto out = Reply::array();
  for (const auto& row : rows) out.add(Reply::status(std::string(row.usage)));
  return out;
}

}  // namespace cantle::respgate
