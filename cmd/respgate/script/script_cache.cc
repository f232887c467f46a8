#include "cmd/respgate/script/script_cache.h"

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

void ScriptLru::insert(const ScriptPtr& script) {
  const auto cost = [](const ScriptPtr& cached) { return cached->bytecode.size() + 320; };
  if (find(script->digest)) return;
  for (bytes_ += cost(script); bytes_ > bytes_max_ && !scripts_.empty(); scripts_.pop_back()) {
    bytes_ -= cost(scripts_.back());
    index_.erase(scripts_.back()->digest);
  }
  scripts_.push_front(script);
  index_[script->digest] = scripts_.begin();
}

ScriptPtr ScriptLru::find(const std::string& digest) {
  const auto found = index_.find(digest);
  if (found == index_.end()) return nullptr;
  scripts_.splice(scripts_.begin(), scripts_, found->second);
  return *found->second;
}

base::Result<ScriptPtr> ScriptCache::add(const std::string& source) {
  if (auto known = find(script_digest(source))) return known;
  TRY_ASSIGN(auto script, compile_script(source));
  insert(script);
  return script;
}

base::Result<ScriptRef> resolve_script(ScriptCache& cache, const Command& command, const Args& args) {
  ScriptRef resolved{&cache};
  if (command.name.starts_with("evalsha")) {
    resolved.script = cache.find(lower(args[1]));
    if (!resolved.script) return base::fail(base::Code::not_found, "NOSCRIPT No matching script. Please use EVAL.");
  } else if (command.name.starts_with("eval")) {
    TRY_ASSIGN(resolved.script, cache.add(args[1]));
  }
  return resolved;
}

}  // namespace cantle::respgate
