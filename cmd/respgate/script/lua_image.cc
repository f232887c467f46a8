#include "cmd/respgate/script/lua_image.h"

#include <cstddef>
#include <functional>
#include <utility>

namespace cantle::respgate {

lua_State* LuaImage::restore() {
  arena_.assign(saved_.begin(), saved_.end());
  building_ = lua_ == nullptr;
  return lua_;
}

void* LuaImage::allocate(size_t size) {
  constexpr size_t kAlign = alignof(std::max_align_t);
  const size_t at = (arena_.size() + kAlign - 1) / kAlign * kAlign;
  building_ = building_ && at + size <= capacity_;
  if (!building_) return nullptr;
  arena_.resize(at + size);
  return &arena_[at];
}

bool LuaImage::contains(const void* block) const {
  const std::less<> before;
  return !before(block, arena_.data()) && before(block, arena_.data() + arena_.size());
}

void LuaImage::save(lua_State* lua, size_t memory) {
  if (!std::exchange(building_, false)) return;
  saved_ = arena_;
  lua_ = lua;
  memory_ = memory;
}

std::shared_ptr<LuaImage> LuaImages::acquire(const Script& script, bool is_library) {
  constexpr size_t kImagesMax = 32, kBytecodeMax = size_t{128} << 10;
  constexpr size_t kSandboxBytes = size_t{64} << 10, kLoadedBytesPerByte = 4;
  if (script.bytecode.size() > kBytecodeMax) return nullptr;
  auto oldest_idle = images_.end();
  for (auto it = images_.begin(); it != images_.end(); ++it) {
    if (it->image.use_count() > 1) continue;
    oldest_idle = it;
    if (it->digest != script.digest || it->is_library != is_library) continue;
    images_.splice(images_.begin(), images_, it);
    return it->image;
  }
  if (images_.size() == kImagesMax) {
    if (oldest_idle == images_.end()) return nullptr;
    images_.erase(oldest_idle);
  }
  const size_t capacity = kSandboxBytes + (kLoadedBytesPerByte * script.bytecode.size());
  images_.push_front({script.digest, is_library, std::make_shared<LuaImage>(capacity)});
  return images_.front().image;
}

}  // namespace cantle::respgate
