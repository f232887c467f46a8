#include "cmd/respgate/script/lua_state.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

constexpr int kHookInterval = 100;  // instructions
// Calls count too, because a library function that calls other library functions runs no instructions.
constexpr int kHookEvents = LUA_MASKCOUNT | LUA_MASKCALL;
// One instruction can copy megabytes, so allocation also triggers a check.
constexpr size_t kUncheckedBytesMax = size_t{1} << 20;
constexpr size_t kUncheckedStepsMax = 256, kBytesPerStep = 1024;

}  // namespace

LuaState::LuaState(size_t& total_memory, uint64_t& instructions, std::function<bool()> may_continue,
                   std::shared_ptr<LuaImage> image)
    : total_memory_(total_memory),
      instructions_(instructions),
      may_continue_(std::move(may_continue)),
      image_(std::move(image)) {
  lua_ = image_ ? image_->restore() : nullptr;
  restored_ = lua_ != nullptr;
  if (restored_) {
    lua_setallocf(lua_, allocate, this);
    total_memory_ += memory_ = image_->memory();
    return;
  }
  lua_ = lua_newstate(allocate, this);
  CHECK(lua_ != nullptr);
  // Run a whole collection whenever the heap has doubled. Incremental steps cannot keep up with large strings.
  lua_gc(lua_, LUA_GCSETSTEPMUL, 0);
  lua_sethook(lua_, hook, kHookEvents, kHookInterval);
}

LuaState::~LuaState() {
  lua_close(std::exchange(lua_, nullptr));
  total_memory_ -= buffer_;
}

LuaState& LuaState::of(lua_State* lua) {
  void* self = nullptr;
  lua_getallocf(lua, &self);
  return *static_cast<LuaState*>(self);
}

bool LuaState::protect(const std::function<void(lua_State*)>& body) {
  struct Job {
    const std::function<void(lua_State*)>& run;
  } job{body};
  const auto enter = [](lua_State* lua) {
    const auto* given = static_cast<Job*>(lua_touserdata(lua, 1));
    lua_settop(lua, 0);
    given->run(lua);
    return 0;
  };
  may_raise_ = true;
  const bool ok = lua_cpcall(lua_, enter, &job) == 0;
  may_raise_ = false;
  return ok;
}

bool LuaState::prepare(const std::function<void(lua_State*)>& setup) {
  if (restored_) return true;
  if (!protect(setup) || stopped_ != Stop::none) return false;
  if (image_) image_->save(lua_, memory_);
  return true;
}

void LuaState::check() {
  check_at_ = instructions_ + kHookInterval;
  unchecked_steps_ = 0;
  if (instructions_ > kScriptInstructionsMax) stop(Stop::instructions);
  if (stopped_ == Stop::none && memory_ > collect_at_) collect_garbage();
  if (stopped_ == Stop::none && !may_continue_()) stop(Stop::owner);
  if (stopped_ != Stop::none) {
    lua_pushnil(lua_);
    lua_error(lua_);
  }
  if (std::exchange(unchecked_bytes_, 0) > kUncheckedBytesMax) lua_sethook(lua_, hook, kHookEvents, kHookInterval);
}

void LuaState::count_instructions(uint64_t count) {
  instructions_ += count;
  if (instructions_ >= check_at_ || instructions_ > kScriptInstructionsMax || stopped_ != Stop::none) check();
}

void LuaState::count_step() {
  if (++unchecked_steps_ > kUncheckedStepsMax) check();
}

uint64_t LuaState::instructions_left() const {
  return kScriptInstructionsMax - std::min(kScriptInstructionsMax, instructions_);
}

void LuaState::count_buffer(size_t bytes) {
  if (bytes > buffer_) total_memory_ += bytes - std::exchange(buffer_, bytes);
}

void* LuaState::allocate(void* self, void* block, size_t old_size, size_t size) {
  auto& state = *static_cast<LuaState*>(self);
  if (size > old_size && state.lua_ != nullptr && !state.may_grow(size - old_size) && state.may_raise_) return nullptr;
  state.memory_ += size - old_size;
  state.total_memory_ += size - old_size;
  return state.resize(block, old_size, size);
}

void* LuaState::resize(void* block, size_t old_size, size_t size) {
  const bool on_heap = block != nullptr && !(image_ && image_->contains(block));
  if (size == 0) {
    if (on_heap) std::free(block);
    return nullptr;
  }
  void* moved = on_heap ? std::realloc(block, size) : image_ ? image_->allocate(size) : nullptr;
  if (!on_heap && moved == nullptr) moved = std::malloc(size);
  CHECK(moved != nullptr);
  if (!on_heap && block != nullptr) std::memcpy(moved, block, std::min(old_size, size));
  return moved;
}

void LuaState::hook(lua_State* lua, lua_Debug* info) {
  of(lua).count_instructions(info->event == LUA_HOOKCOUNT ? kHookInterval : 1);
}

// Lua 5.1 cannot collect garbage during an allocation, so the limit on live data is left to the next check.
LuaState::Stop LuaState::reason_to_refuse(size_t bytes) {
  unchecked_steps_ += 1 + (bytes / kBytesPerStep);
  if (unchecked_steps_ > kUncheckedStepsMax && stopped_ == Stop::none) {
    unchecked_steps_ = 0;
    if (!may_continue_()) return Stop::owner;
  }
  if (bytes > kScriptMemoryMax || memory_ + bytes > 2 * kScriptMemoryMax) return Stop::memory;
  return total_memory_ + bytes > kAllScriptsMemoryMax ? Stop::total_memory : Stop::none;
}

bool LuaState::may_grow(size_t bytes) {
  if (const auto reason = reason_to_refuse(bytes); reason != Stop::none) {
    stop(reason);
    std::ranges::fill(std::exchange(input_, {}), '\0');
    return false;
  }
  unchecked_bytes_ += bytes;
  if (unchecked_bytes_ > kUncheckedBytesMax && stopped_ == Stop::none) lua_sethook(lua_, hook, kHookEvents, 1);
  return true;
}

void LuaState::collect_garbage() {
  lua_gc(lua_, LUA_GCCOLLECT, 0);
  if (memory_ > kScriptMemoryMax) stop(Stop::memory);
  // The margin keeps a script near its limit from collecting at every check.
  collect_at_ = std::max(kScriptMemoryMax, memory_ + (kScriptMemoryMax / 8));
}

void LuaState::stop(Stop reason) {
  if (stopped_ == Stop::none) stopped_ = reason;
  lua_sethook(lua_, hook, LUA_MASKCOUNT, 1);
}

LuaState::NoMemoryErrors::NoMemoryErrors(LuaState& state, std::span<char> input) : state_(state) {
  state_.may_raise_ = false;
  state_.input_ = input;
}

LuaState::NoMemoryErrors::~NoMemoryErrors() {
  state_.may_raise_ = true;
  state_.input_ = {};
}

}  // namespace cantle::respgate
