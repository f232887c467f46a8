// LuaImage: the memory of an interpreter that has loaded a script but not run it.
//
// Such an interpreter is built in the image's arena. Each later run copies the saved bytes back to the same addresses,
// which is much faster than building it again, and leaves no trace of an earlier run. The saved interpreter must own
// nothing outside the arena.
#pragma once

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "cmd/respgate/script/lua.h"
#include "cmd/respgate/script/script.h"

namespace cantle::respgate {

class LuaImage {
 public:
  explicit LuaImage(size_t capacity) : capacity_(capacity) { arena_.reserve(capacity); }

  // Starts a run. Returns null if nothing is saved; allocate() then succeeds until save(), or until the arena is full.
  lua_State* restore();
  void* allocate(size_t size);
  bool contains(const void* block) const;
  void save(lua_State* lua, size_t memory);
  size_t memory() const { return memory_; }  // as Lua counts it

 private:
  size_t capacity_, memory_ = 0;
  std::vector<char> arena_, saved_;
  lua_State* lua_ = nullptr;
  bool building_ = false;
};

// The images of recently run scripts. A script has several if its runs overlap.
class LuaImages {
 public:
  // Null if the script is too large or all images are in use. The image is in use while the pointer exists.
  std::shared_ptr<LuaImage> acquire(const Script& script, bool is_library);

 private:
  struct Cached {
    std::string digest;
    bool is_library;
    std::shared_ptr<LuaImage> image;
  };
  std::list<Cached> images_;  // most recently used first
};

}  // namespace cantle::respgate
