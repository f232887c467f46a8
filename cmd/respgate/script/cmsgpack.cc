// The Lua library cmsgpack, as Redis scripts know it.
#include <algorithm>
#include <bit>
#include <cfloat>
#include <cmath>
#include <cstring>
#include <msgpack.hpp>
#include <vector>

#include "cmd/respgate/script/sandbox.h"

namespace cantle::respgate {

namespace {

constexpr int kPackedDepthMax = 16;  // deeper tables become nil, which also ends cycles

// Without a buffer it only measures.
class LuaPacker {
 public:
  LuaPacker(lua_State* lua, char* buffer) : lua_(lua), buffer_(buffer), packer_(*this) {}

  size_t pack_arguments(int count) {
    for (int i = 1; i <= count; ++i) pack(i, 0);
    return size_;
  }

  void write(const char* bytes, size_t count) {
    if (size_ + count > capacity) luaL_error(lua_, "Cannot pack, the value is larger than 16 MiB");
    if (buffer_ != nullptr) std::memcpy(buffer_ + size_, bytes, count);
    size_ += count;
  }

  size_t capacity = kScriptEncodedMax;

 private:
  void pack(int index, int depth) {
    luaL_checkstack(lua_, 3, "cmsgpack");
    LuaState::of(lua_).count_instructions(1);
    const int type = lua_type(lua_, index);
    if (type == LUA_TSTRING)
      packer_.pack(text_at(lua_, index));
    else if (type == LUA_TBOOLEAN)
      packer_.pack(lua_toboolean(lua_, index) != 0);
    else if (type == LUA_TNUMBER)
      pack_number(lua_tonumber(lua_, index));
    else if (type == LUA_TTABLE && depth < kPackedDepthMax)
      pack_table(index, depth + 1);
    else
      packer_.pack_nil();
  }

  void pack_number(double value) {
    if (value >= -0x1p63 && value < 0x1p63 && value == std::floor(value))
      packer_.pack_int64(static_cast<int64_t>(value));
    else if (std::isinf(value) || (std::abs(value) <= FLT_MAX && static_cast<float>(value) == value))
      pack_float("\xca", std::bit_cast<uint32_t>(static_cast<float>(value)), 4);
    else
      pack_float("\xcb", std::bit_cast<uint64_t>(value), 8);
  }

  // msgpack::packer would turn 2^63 and 2^64 into integers.
  void pack_float(const char* tag, uint64_t bits, int bytes) {
    write(tag, 1);
    while (bytes-- > 0) {
      const auto byte = static_cast<char>(bits >> (8 * bytes));
      write(&byte, 1);
    }
  }

  // A table is an array if its keys are exactly 1 to n.
  void pack_table(int table, int depth) {
    const int top = lua_gettop(lua_);
    int count = 0;
    double highest = 0;
    for (lua_pushnil(lua_); lua_next(lua_, table) != 0; lua_pop(lua_, 1), ++count) {
      const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      highest = key >= 1 && key == std::floor(key) ? std::max(highest, key) : HUGE_VAL;
    }
    if (highest == count) {
      packer_.pack_array(count);
      for (int i = 1; i <= count; ++i, lua_pop(lua_, 1)) {
        lua_rawgeti(lua_, table, i);
        pack(top + 1, depth);
      }
      return;
    }
    packer_.pack_map(count);
    for (lua_pushnil(lua_); lua_next(lua_, table) != 0; lua_pop(lua_, 1)) {
      pack(top + 1, depth);
      pack(top + 2, depth);
    }
  }

  lua_State* lua_;
  char* buffer_;
  size_t size_ = 0;
  msgpack::packer<LuaPacker> packer_;
};

// A msgpack visitor that pushes one value. It raises no Lua error, because the parser owns memory.
class LuaUnpacker : public msgpack::null_visitor {
 public:
  explicit LuaUnpacker(lua_State* lua) : lua_(lua), no_errors_(LuaState::of(lua)) {}

  // Returns the error, or null.
  const char* push(std::string_view input, size_t& offset) {
    return msgpack::parse(input.data(), input.size(), offset, *this) ? nullptr : error_;
  }

  bool visit_nil() { return pushed(lua_pushnil); }
  bool visit_boolean(bool value) { return pushed(lua_pushboolean, int{value}); }
  bool visit_positive_integer(uint64_t value) { return visit_float64(static_cast<double>(value)); }
  bool visit_negative_integer(int64_t value) { return visit_float64(static_cast<double>(value)); }
  bool visit_float32(float value) { return visit_float64(value); }
  bool visit_float64(double value) { return pushed(lua_pushnumber, value); }
  bool visit_str(const char* text, uint32_t size) { return pushed(lua_pushlstring, size == 0 ? "" : text, size); }
  bool visit_bin(const char*, uint32_t) { return false; }
  bool visit_ext(const char*, uint32_t) { return false; }

  bool start_array(uint32_t) {
    lengths_.push_back(0);
    return pushed(lua_createtable, 0, 0);
  }
  bool end_array_item() {
    lua_rawseti(lua_, -2, ++lengths_.back());
    return true;
  }
  bool end_array() {
    lengths_.pop_back();
    return true;
  }

  bool start_map(uint32_t) { return pushed(lua_createtable, 0, 0); }
  bool end_map_value() {
    if (lua_isnil(lua_, -2)) return fail("table index is nil");
    if (lua_type(lua_, -2) == LUA_TNUMBER && std::isnan(lua_tonumber(lua_, -2))) return fail("table index is NaN");
    lua_rawset(lua_, -3);
    return true;
  }

  void insufficient_bytes(size_t, size_t) { fail("Missing bytes in input."); }

 private:
  template <class Push, class... Values>
  bool pushed(Push push_value, Values... values) {
    if (lua_checkstack(lua_, 4) == 0) return fail("too many values or levels of nesting to unpack at once");
    push_value(lua_, values...);
    return LuaState::of(lua_).stopped() == LuaState::Stop::none;
  }
  bool fail(const char* text) {
    error_ = text;
    return false;
  }

  lua_State* lua_;
  LuaState::NoMemoryErrors no_errors_;
  std::vector<int> lengths_;  // of the open arrays
  const char* error_ = "Bad data format in input.";
};

int cmsgpack_pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
  const size_t size = LuaPacker(lua, nullptr).pack_arguments(count);
  auto* buffer = static_cast<char*>(lua_newuserdata(lua, size));
  LuaPacker packer(lua, buffer);
  packer.capacity = size;  // a weak table can change between the passes
  push_text(lua, {buffer, packer.pack_arguments(count)});
  return 1;
}

// Returns the next offset, or -1 at the end, and up to `limit` values. With two zeros it returns just all the values.
int unpack_values(lua_State* lua, int limit, int start) {
  const auto input = check_text(lua, 1);
  const int size = static_cast<int>(input.size());
  if (start < 0 || limit < 0)
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", start, limit);
  if (start > size) return luaL_error(lua, "Start offset %d greater than input length %d.", start, size);
  lua_settop(lua, 1);
  const bool all = limit == 0 && start == 0;
  size_t offset = start;
  while (offset < input.size() && (all || lua_gettop(lua) <= limit)) {
    const char* error = LuaUnpacker(lua).push(input, offset);
    LuaState::of(lua).count_instructions(1);
    if (error != nullptr) return luaL_error(lua, "%s", error);
  }
  if (!all) {
    lua_pushinteger(lua, offset == input.size() ? -1 : static_cast<lua_Integer>(offset));
    lua_insert(lua, 2);
  }
  return lua_gettop(lua) - 1;
}

}  // namespace

int open_cmsgpack(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {
      {"pack", cmsgpack_pack},
      {"unpack", [](lua_State* l) { return unpack_values(l, 0, 0); }},
      {"unpack_one", [](lua_State* l) { return unpack_values(l, 1, luaL_optint(l, 2, 0)); }},
      {"unpack_limit", [](lua_State* l) { return unpack_values(l, luaL_checkint(l, 2), luaL_optint(l, 3, 0)); }},
      {nullptr, nullptr}};
  luaL_register(lua, "cmsgpack", kFunctions);
  return 1;
}

}  // namespace cantle::respgate
