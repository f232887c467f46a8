// ScriptCache: one gateway's scripts by SHA-1 digest. Above its limit it drops the least recently used ones; clients
// then get NOSCRIPT and send the script again.
#pragma once

#include <list>
#include <string>
#include <unordered_map>

#include "lib/base/result.h"

namespace cantle::respgate {

constexpr size_t kScriptCacheBytes = size_t{32} << 20;

std::string script_digest(std::string_view source);  // in lower-case hex

class ScriptCache {
 public:
  base::Result<std::string> add(const std::string& source);  // returns the digest, or the compiler's error
  const std::string* find(const std::string& digest);        // null if unknown
  void clear() { *this = {}; }
  size_t size() const { return index_.size(); }

 private:
  struct Script {
    std::string digest, source;
    size_t bytes() const { return source.size() + 256; }
  };

  std::list<Script> scripts_;  // most recently used first
  std::unordered_map<std::string, std::list<Script>::iterator> index_;
  size_t bytes_ = 0;
};

}  // namespace cantle::respgate
