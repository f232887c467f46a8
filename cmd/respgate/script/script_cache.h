// ScriptCache: one gateway's compiled scripts and libraries by digest. Above its limit it drops the least recently used
// ones, which are then read from the table again.
//
// Each principal holds the scripts that it has used. Eviction takes from the principal that holds most, so one cannot
// push out the others' scripts.
#pragma once

#include <list>
#include <map>
#include <string>
#include <unordered_map>

#include "cmd/respgate/script/lua_image.h"
#include "cmd/respgate/script/script.h"
#include "cmd/respgate/script/script_ref.h"

namespace cantle::respgate {

class ScriptLru {
 public:
  explicit ScriptLru(size_t bytes_max) : bytes_max_(bytes_max) {}

  void insert(const ScriptPtr& script, const std::string& principal = {});
  // Null if no principal holds it. Otherwise this one now holds it too.
  ScriptPtr find(const std::string& digest, const std::string& principal = {});
  void release(const std::string& principal);
  void clear() { *this = ScriptLru(bytes_max_); }
  size_t size() const;  // like bytes(), counts a script once for each principal
  size_t bytes() const { return bytes_; }

 private:
  struct Share {
    std::list<ScriptPtr> scripts;  // most recently used first
    std::unordered_map<std::string, std::list<ScriptPtr>::iterator> index;
    size_t bytes = 0;
  };
  void evict();

  std::map<std::string, Share> shares_;
  size_t bytes_max_, bytes_ = 0;
};

class ScriptCache : public ScriptLru {
 public:
  ScriptCache() : ScriptLru(size_t{32} << 20) {}

  // Compiles it if it is new.
  base::Result<ScriptPtr> add(const std::string& source, const std::string& principal = {});

  ScriptLru libraries{size_t{16} << 20};
  size_t memory_in_use = 0;  // by the scripts that are running or suspended
  LuaImages images;
  uint64_t added = 0;  // counts the scripts that add() has compiled
};

}  // namespace cantle::respgate
