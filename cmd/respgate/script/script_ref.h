// ScriptRef: what a command with the flag Command::script needs from its gateway.
#pragma once

#include <memory>
#include <string>

#include "cmd/respgate/protocol/parser.h"

namespace cantle::respgate {

struct Command;
struct Script;
class ScriptCache;

struct ScriptRef {
  ScriptCache* cache = nullptr;            // outlives the command; if null, nothing is cached
  std::shared_ptr<const Script> script{};  // of EVAL or EVALSHA
};

// Call it once, when the command is admitted. The error is a reply.
base::Result<ScriptRef> resolve_script(ScriptCache& cache, const Command& command, const Args& args,
                                       const std::string& principal = {});

}  // namespace cantle::respgate
