#include "cmd/respgate/script/script_cache.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

namespace {

size_t script_bytes(const Script& script) { return script.bytecode.size() + 320; }

}  // namespace

void ScriptLru::insert(const ScriptPtr& script, const std::string& principal) {
  auto& own = shares_[principal];
  if (const auto found = own.index.find(script->digest); found != own.index.end())
    return own.scripts.splice(own.scripts.begin(), own.scripts, found->second);
  const size_t added = script_bytes(*script);
  while (bytes_ > 0 && bytes_ + added > bytes_max_) evict();
  bytes_ += added;
  own.bytes += added;
  own.scripts.push_front(script);
  own.index[script->digest] = own.scripts.begin();
}

void ScriptLru::evict() {
  auto& largest = std::ranges::max_element(shares_, {}, [](const auto& entry) { return entry.second.bytes; })->second;
  const auto& oldest = *largest.scripts.back();
  bytes_ -= script_bytes(oldest);
  largest.bytes -= script_bytes(oldest);
  largest.index.erase(oldest.digest);
  largest.scripts.pop_back();
}

ScriptPtr ScriptLru::find(const std::string& digest, const std::string& principal) {
  auto& own = shares_[principal];
  if (const auto found = own.index.find(digest); found != own.index.end()) {
    own.scripts.splice(own.scripts.begin(), own.scripts, found->second);
    return *found->second;
  }
  ScriptPtr script;
  for (const auto& [name, other] : shares_)
    if (const auto found = other.index.find(digest); found != other.index.end()) script = *found->second;
  if (script) insert(script, principal);
  return script;
}

void ScriptLru::release(const std::string& principal) {
  if (const auto own = shares_.extract(principal)) bytes_ -= own.mapped().bytes;
}

size_t ScriptLru::size() const {
  size_t count = 0;
  for (const auto& [name, share] : shares_) count += share.index.size();
  return count;
}

base::Result<ScriptPtr> ScriptCache::add(const std::string& source, const std::string& principal) {
  if (auto known = find(script_digest(source), principal)) return known;
  TRY_ASSIGN(auto script, compile_script(source));
  insert(script, principal);
  ++added;
  return script;
}

base::Result<ScriptRef> resolve_script(ScriptCache& cache, const Command& command, const Args& args,
                                       const std::string& principal) {
  ScriptRef resolved{&cache};
  if (command.name.starts_with("evalsha")) {
    resolved.script = cache.find(lower(args[1]), principal);
    if (!resolved.script) return base::fail(base::Code::not_found, "NOSCRIPT No matching script. Please use EVAL.");
  } else if (command.name.starts_with("eval")) {
    TRY_ASSIGN(resolved.script, cache.add(args[1], principal));
  }
  return resolved;
}

}  // namespace cantle::respgate
