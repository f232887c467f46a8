// ScriptCache: one gateway's compiled scripts and libraries by digest. Above its limit it drops the least recently used
// ones. Clients then get NOSCRIPT and send the script again; a library is read from the table again.
#pragma once

#include <list>
#include <string>
#include <unordered_map>

#include "cmd/respgate/script/lua_image.h"
#include "cmd/respgate/script/script.h"
#include "cmd/respgate/script/script_ref.h"

namespace cantle::respgate {

constexpr const char* kRedisVersion = "7.0.15";  // whose replies the gateway reproduces
constexpr int kRedisVersionNumber = 0x07000f;

class ScriptLru {
 public:
  explicit ScriptLru(size_t bytes_max) : bytes_max_(bytes_max) {}

  void insert(const ScriptPtr& script);
  ScriptPtr find(const std::string& digest);  // null if unknown
  void clear() { *this = ScriptLru(bytes_max_); }
  size_t size() const { return index_.size(); }
  size_t bytes() const { return bytes_; }

 private:
  std::list<ScriptPtr> scripts_;  // most recently used first
  std::unordered_map<std::string, std::list<ScriptPtr>::iterator> index_;
  size_t bytes_max_, bytes_ = 0;
};

class ScriptCache : public ScriptLru {
 public:
  ScriptCache() : ScriptLru(size_t{32} << 20) {}

  base::Result<ScriptPtr> add(const std::string& source);  // compiles it if it is new

  ScriptLru libraries{size_t{16} << 20};
  size_t memory_in_use = 0;  // by the scripts that are running or suspended
  LuaImages images;
};

}  // namespace cantle::respgate
