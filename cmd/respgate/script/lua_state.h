// LuaState: a Lua interpreter with limits on its memory and instructions. Once it has stopped, every instruction raises
// an error, so a script cannot catch that error and continue.
//
// A conversion or library call runs no instructions, however long it takes. So allocations count as steps, and after
// some steps without a check, the allocator itself asks whether the script may continue.
#pragma once

#include <cstdint>
#include <functional>
#include <span>

#include "cmd/respgate/script/lua.h"
#include "cmd/respgate/script/lua_image.h"

namespace cantle::respgate {

constexpr uint64_t kScriptInstructionsMax = 50'000'000;     // for the scripts of one transaction together
constexpr size_t kScriptMemoryMax = size_t{64} << 20;       // live data; twice as much with garbage
constexpr size_t kAllScriptsMemoryMax = size_t{256} << 20;  // with garbage

class LuaState {
 public:
  enum class Stop : uint8_t { none, owner, instructions, memory, total_memory };

  // The counters are shared with other states. `may_continue` is called regularly; it may suspend but must not throw.
  // Restores the image if it is saved, and otherwise builds the interpreter in it. It may be null.
  LuaState(size_t& total_memory, uint64_t& instructions, std::function<bool()> may_continue,
           std::shared_ptr<LuaImage> image = nullptr);
  ~LuaState();
  LuaState(const LuaState&) = delete;
  LuaState& operator=(const LuaState&) = delete;

  static LuaState& of(lua_State* lua);
  lua_State* get() const { return lua_; }
  // Runs `body` on an empty stack, under the limits. False: it raised the error that is now on top of the stack.
  bool protect(const std::function<void(lua_State*)>& body);
  // Runs `setup` like protect() and saves the image, unless the image already has its result.
  bool prepare(const std::function<void(lua_State*)>& setup);
  size_t memory() const { return memory_ + buffer_; }
  Stop stopped() const { return stopped_; }

  void* api = nullptr;  // the run's RedisApi, to which an image must not point

  // For library functions. These three raise an error if the script must stop.
  void check();
  void count_instructions(uint64_t count);
  void count_step();  // of a long loop; it does not count against the limit on instructions
  uint64_t instructions_left() const;
  // Counts a buffer outside Lua's heap that only grows.
  void count_buffer(size_t bytes);

  // While it exists, an allocation beyond a limit stops the state but succeeds. It protects code that would leak if an
  // error passed through it. `input` is filled with zeros at that moment, to end a parser that is reading it.
  class NoMemoryErrors {
   public:
    explicit NoMemoryErrors(LuaState& state, std::span<char> input = {});
    ~NoMemoryErrors();

   private:
    LuaState& state_;
  };

 private:
  static void* allocate(void* self, void* block, size_t old_size, size_t size);
  static void hook(lua_State* lua, lua_Debug* info);
  void* resize(void* block, size_t old_size, size_t size);
  bool may_grow(size_t bytes);
  Stop reason_to_refuse(size_t bytes);
  void collect_garbage();
  void stop(Stop reason);

  size_t& total_memory_;
  uint64_t& instructions_;
  std::function<bool()> may_continue_;
  std::shared_ptr<LuaImage> image_;
  bool restored_ = false;
  size_t memory_ = 0, buffer_ = 0, collect_at_ = kScriptMemoryMax;
  size_t unchecked_bytes_ = 0, unchecked_steps_ = 0;
  uint64_t check_at_ = 0;  // instructions
  bool may_raise_ = false;
  std::span<char> input_;
  Stop stopped_ = Stop::none;
  lua_State* lua_ = nullptr;
};

}  // namespace cantle::respgate
