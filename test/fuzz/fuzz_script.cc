// The decoders that scripts call, and the stored list of function libraries. Each gets the input after its first byte,
// which sets the free memory. For struct, the first line is the format.
#include <cstdint>

#include "cmd/respgate/script/library_index.h"
#include "cmd/respgate/script/sandbox.h"
#include "lib/common/base/check.h"

namespace {

constexpr const char* kDecode = R"(
  local input = ...
  pcall(cjson.decode, input)
  local ok, _, value = pcall(cmsgpack.unpack_one, input)
  if ok then
    local _, result = pcall(cmsgpack.unpack_one, cmsgpack.pack(value))
    assert(result == -1 or result == 'table index is nil')  -- a deeply nested table is packed as nil, even as a key
  end
  pcall(cmsgpack.unpack, input)
  local split = input:find('\n', 1, true) or 1
  local format, data = input:sub(1, split - 1), input:sub(split + 1)
  local fixed, size = pcall(struct.size, format)
  local ok, packed = pcall(function() return struct.pack(format, struct.unpack(format, data)) end)
  assert(not (fixed and ok) or #packed == size)
)";

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cantle::respgate;
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  if (const auto index = decode_library_index(input))
    CHECK(decode_library_index(encode_library_index(*index)) == index);

  const size_t others = kAllScriptsMemoryMax - (size_t{data[0]} << 10);
  size_t memory = others;
  {
    uint64_t instructions = 0;
    LuaState state(memory, instructions, [] { return true; });
    const bool ok = state.protect([&](lua_State* lua) {
      open_sandbox(lua, 0);
      luaL_loadstring(lua, kDecode);
      push_text(lua, input);
      lua_call(lua, 1, 0);
    });
    CHECK(ok || state.stopped() == LuaState::Stop::total_memory);
  }
  CHECK(memory == others);
  return 0;
}
