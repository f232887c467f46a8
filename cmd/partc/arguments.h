// Keys and values that come from the command line, from a file or from stdin. See "Keys and values" in partc(1).
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct ValueFlags {
  std::optional<std::string> value{}, value_file{};
};
base::Result<std::string> read_value(const ValueFlags& flags);

// Other key arguments are decoded during parsing. These are not, because a decoded key could equal cli::kStdinArgument.
struct KeyListFlags {
  std::vector<std::string> keys;
  bool escaped = false;
};

// Decodes and validates all keys before any is used, so a bad list deletes nothing.
base::Result<std::vector<std::string>> read_keys(const KeyListFlags& flags);

// The same for lists of any length: passes the keys on in chunks. Only a list of one key gives a first chunk of one.
// Stops after the chunk during which stdout is closed.
base::Status read_key_chunks(const KeyListFlags& flags,
                             const std::function<base::Status(std::vector<std::string>, bool more)>& each);

// Makes -o name print keys unchanged. If a key does not fit in a key list, reports it and sets `omitted`.
void print_literal_keys(const Tool& tool, bool* omitted);

}  // namespace cantle::partc
