// Replaces luaS_newlstr(), the function through which Lua 5.1 creates every string.
//
// Lua keeps one copy of each string in a hash table, but hashes at most 32 of its bytes. Strings that differ only in
// other bytes, such as queued jobs with different IDs, all collide, so creating them takes quadratic time. This version
// hashes every byte. Lua has no API for that, so the Makefile links it statically and redirects the calls with --wrap.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "cmd/respgate/script/lua.h"
#include "lib/common/base/bytes.h"

namespace cantle::respgate::string_table {

// These structures repeat the start of private ones. 5.1.5 is the final release of Lua 5.1.
static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5");

// TString. The bytes of the string and a zero byte follow it.
struct String {
  String* next;
  uint8_t type, color, keyword;
  uint32_t hash;
  size_t size;
};

// global_State.
struct Globals {
  String** buckets;
  uint32_t strings;
  int bucket_count;  // a power of two
  void* allocator[2];
  uint8_t current_white;
};

// lua_State.
struct Thread {
  void* unused[4];
  Globals* globals;
};

void* reallocate(Thread* lua, void* block, size_t old_size, size_t size) asm("luaM_realloc_");
void resize(Thread* lua, int bucket_count) asm("luaS_resize");
String* new_lua_string(Thread* lua, const char* data, size_t size) asm("__wrap_luaS_newlstr");

namespace {

constexpr uint8_t kWhiteBits = 3;  // the garbage collector alternates between two whites

// Lua hashes all bytes of a short string. Those keep Lua's hash, so that pairs() returns usual keys in Redis's order.
uint32_t hash_of(std::string_view text) {
  constexpr size_t kLongStringBytes = 32;
  if (text.size() >= kLongStringBytes) return static_cast<uint32_t>(base::hash128(text).low);
  auto hash = static_cast<uint32_t>(text.size());
  for (size_t i = text.size(); i-- > 0;) hash ^= (hash << 5) + (hash >> 2) + static_cast<uint8_t>(text[i]);
  return hash;
}

char* bytes_of(String* string) { return reinterpret_cast<char*>(string + 1); }

String*& bucket_of(const Globals& globals, uint32_t hash) {
  return globals.buckets[hash & static_cast<uint32_t>(globals.bucket_count - 1)];
}

}  // namespace

String* new_lua_string(Thread* lua, const char* data, size_t size) {
  auto& globals = *lua->globals;
  const std::string_view text(data, size);
  const uint32_t hash = hash_of(text);
  for (auto* known = bucket_of(globals, hash); known != nullptr; known = known->next) {
    if (known->hash != hash || std::string_view(bytes_of(known), known->size) != text) continue;
    // A string of the other white is garbage that the collector is about to free.
    if ((known->color & ~globals.current_white & kWhiteBits) != 0) known->color ^= kWhiteBits;
    return known;
  }
  auto* added = static_cast<String*>(reallocate(lua, nullptr, 0, sizeof(String) + size + 1));
  auto& bucket = bucket_of(globals, hash);
  *added = {.next = bucket,
            .type = LUA_TSTRING,
            .color = static_cast<uint8_t>(globals.current_white & kWhiteBits),
            .keyword = 0,
            .hash = hash,
            .size = size};
  bytes_of(added)[text.copy(bytes_of(added), size)] = '\0';
  bucket = added;
  // The memory limit keeps the count far from overflowing.
  if (++globals.strings > static_cast<uint32_t>(globals.bucket_count)) resize(lua, 2 * globals.bucket_count);
  return added;
}

}  // namespace cantle::respgate::string_table
