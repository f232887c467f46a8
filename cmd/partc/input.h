// The input options shared by load, batch and verify.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partc/formats/format.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct InputFlags {
  std::string format = "auto", key_field, value_field, delimiter, escapes, encoding;
  bool header = false, no_header = false;
  uint64_t skip_lines = 0;
  bool check_only = false, strict = false;  // see client::ParserOptions
  std::vector<std::string> point_fields{};
  std::string records{}, ttl_field{};
  std::vector<std::string> base64{};
  bool decimal_comma = false, crlf = false;
  // Not flags; see prepare_input().
  size_t dimensions = 0;
  bool exports_are_permanent = false;
  std::function<void(const std::string&)> warn{};
  bool far_expiry = false;
  bool short_rows = false;
  std::vector<std::string> key_fields{};
  std::string key_separator = "/";
  std::string expires_field{}, time_zone{}, last_row{}, duplicates = "fail";
  bool empty_values = false;
  bool allow_unknown_ttls = false;  // not a flag; true with --ttl, and for a command that stores nothing
};

// Completes `input` with what the parser must know about the table, and with a way to warn.
base::Status prepare_input(Tool& tool, const CommonFlags& flags, InputFlags* input);

base::Result<client::ParserOptions> parser_options(const InputFlags& flags);

// Leaves a record with client::kUnknownTtl to --ttl, or fails if that flag is missing. read_records() calls it.
base::Status settle_ttl(const InputFlags& flags, client::Entry& entry);

// Parses a whole file, or stdin for "-". `check` runs between pieces and may end the input with an error.
base::Status read_records(const std::string& path, const InputFlags& flags, client::Sink sink,
                          const std::function<base::Status()>& check = {});

}  // namespace cantle::partc
