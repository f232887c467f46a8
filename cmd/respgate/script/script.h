// Script: a compiled script or function library. Errors are whole replies.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::respgate {

// Bit i of a set of flags is name i. Only the first two mean anything on a gateway.
constexpr std::array<std::string_view, 5> kScriptFlags{"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                                       "allow-cross-slot-keys"};
constexpr unsigned kScriptNoWrites = 1, kScriptAllowOom = 2;
unsigned script_flag(std::string_view name);  // 0 if unknown

struct Script {
  std::string digest{};
  std::string bytecode{};           // never from a client or the table: Lua does not verify bytecode reliably
  std::optional<unsigned> flags{};  // of a script with a #!lua line
};
using ScriptPtr = std::shared_ptr<const Script>;

std::string script_digest(std::string_view source);  // SHA-1 in lower-case hex
base::Result<ScriptPtr> compile_script(std::string_view source);
base::Result<ScriptPtr> compile_library(std::string_view source);
base::Result<std::string> library_name(std::string_view source);
base::Status check_function_name(std::string_view name);  // also for libraries

}  // namespace cantle::respgate
