// The append-only files (AOF) of Redis: logs of commands, and the manifest that lists them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/protocol/parser.h"
#include "cmd/respgate/rdb/input.h"

namespace cantle::respgate::rdb {

bool at_commands(Input& in);  // whether the next byte can start a log

class CommandReader {
 public:
  explicit CommandReader(Input& input) : in_(input), complete_(input.offset()) {}

  // The next command other than MULTI and EXEC, with its name in lower case. Nothing at the end, even in mid-command.
  base::Result<std::optional<Args>> next();
  uint64_t offset() const { return start_; }  // of that command
  // The end of the last complete command outside MULTI. Redis discards the rest of a truncated file.
  uint64_t complete_bytes() const { return complete_; }

 private:
  // These return nothing at the end of the input and after an error.
  std::optional<Args> read_command();
  std::optional<std::string> read_line();
  std::optional<uint64_t> read_count(char prefix);

  Input& in_;
  uint64_t start_ = 0, complete_;
  bool in_multi_ = false;
};

// The names of the current files, in the order in which Redis loads them. Never empty.
base::Result<std::vector<std::string>> parse_manifest(std::string_view text);

}  // namespace cantle::respgate::rdb
