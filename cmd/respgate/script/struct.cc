// The Lua library struct, as Redis scripts know it. Debian has no package of it, and string.pack of lua-compat53 gives
// the same format letters other meanings.
#include <algorithm>
#include <bit>
#include <climits>
#include <optional>

#include "cmd/respgate/script/sandbox.h"

namespace cantle::respgate {

namespace {

constexpr int kStructIntegerBytesMax = 32;

struct StructField {
  enum class Kind : uint8_t { signed_integer, unsigned_integer, real, padding, characters, terminated };

  Kind kind = Kind::padding;
  size_t size = 0;  // 0 for a string: it depends on the data
  size_t alignment = 1;
  bool big_endian = false;

  size_t gap_at(size_t offset) const { return (alignment - (offset & (alignment - 1))) & (alignment - 1); }
  // The place of a byte within the number, where 0 is the least significant.
  size_t weight(size_t byte) const { return big_endian ? size - 1 - byte : byte; }
};

// Reads the format in argument 1.
class StructFormat {
 public:
  explicit StructFormat(lua_State* lua) : lua_(lua), rest_(luaL_checkstring(lua, 1)) {}

  std::optional<StructField> next() {
    using enum StructField::Kind;
    while (*rest_ != '\0') {
      LuaState::of(lua_).count_instructions(1);
      switch (const char letter = *rest_++) {
        case 'b': return number(signed_integer, 1);
        case 'B': return number(unsigned_integer, 1);
        case 'h': return number(signed_integer, 2);
        case 'H': return number(unsigned_integer, 2);
        case 'i': return number(signed_integer, take_count(4));
        case 'I': return number(unsigned_integer, take_count(4));
        case 'l': return number(signed_integer, 8);
        case 'L':
        case 'T': return number(unsigned_integer, 8);
        case 'f': return number(real, 4);
        case 'd': return number(real, 8);
        case 'x': return StructField{padding, 1};
        case 'c': return StructField{characters, static_cast<size_t>(take_count(1))};
        case 's': return StructField{terminated};
        case '<':
        case '>': big_endian_ = letter == '>'; break;
        case '!': set_alignment(take_count(8)); break;
        case ' ': break;
        default: luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", letter));
      }
    }
    return {};
  }

 private:
  StructField number(StructField::Kind kind, int size) {
    if (size > kStructIntegerBytesMax)
      luaL_error(lua_, "integral size %d is larger than limit of %d", size, kStructIntegerBytesMax);
    const int alignment = std::clamp(size, 1, alignment_max_);
    return {kind, static_cast<size_t>(size), static_cast<size_t>(alignment), big_endian_};
  }

  void set_alignment(int bytes) {
    if (!std::has_single_bit(static_cast<unsigned>(bytes))) luaL_error(lua_, "alignment %d is not a power of 2", bytes);
    alignment_max_ = bytes;
  }

  int take_count(int fallback) {
    const char* first = rest_;
    int64_t count = 0;
    for (; *rest_ >= '0' && *rest_ <= '9'; ++rest_) {
      count = (count * 10) + (*rest_ - '0');
      if (count > INT_MAX) luaL_error(lua_, "integral size overflow");
    }
    return rest_ == first ? fallback : static_cast<int>(count);
  }

  lua_State* lua_;
  const char* rest_;
  bool big_endian_ = false;
  int alignment_max_ = 1;
};

uint64_t struct_bits(const StructField& field, double value) {
  if (field.kind == StructField::Kind::real)
    return field.size == 4 ? std::bit_cast<uint32_t>(static_cast<float>(value)) : std::bit_cast<uint64_t>(value);
  if (value >= 0) return value < 0x1p64 ? static_cast<uint64_t>(value) : 0;
  return static_cast<uint64_t>(value >= -0x1p63 ? static_cast<int64_t>(value) : INT64_MIN);
}

double struct_number(const StructField& field, std::string_view bytes) {
  uint64_t bits = 0;
  for (size_t i = 0; i < field.size; ++i)
    if (field.weight(i) < 8) bits |= uint64_t{static_cast<uint8_t>(bytes[i])} << (8 * field.weight(i));
  if (field.kind == StructField::Kind::real)
    return field.size == 4 ? std::bit_cast<float>(static_cast<uint32_t>(bits)) : std::bit_cast<double>(bits);
  if (field.kind == StructField::Kind::unsigned_integer) return static_cast<double>(bits);
  const size_t unused = 64 - (8 * std::clamp<size_t>(field.size, 1, 8));
  return static_cast<double>(static_cast<int64_t>(bits << unused) >> unused);
}

int struct_pack(lua_State* lua) {
  using enum StructField::Kind;
  StructFormat format(lua);
  lua_pushnil(lua);  // a missing argument must not find a part of the buffer
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  size_t offset = 0;
  const auto add = [&](uint64_t byte) {
    luaL_addchar(&out, byte);
    ++offset;
  };
  int argument = 1;
  while (const auto field = format.next()) {
    for (size_t gap = field->gap_at(offset); gap > 0; --gap) add(0);
    if (field->kind == characters || field->kind == terminated) {
      const auto text = check_text(lua, ++argument);
      luaL_argcheck(lua, text.size() >= field->size, argument, "string too short");
      for (const char byte : field->size == 0 ? text : text.substr(0, field->size)) add(static_cast<uint8_t>(byte));
      if (field->kind == terminated) add(0);
    } else {
      const uint64_t bits = field->kind == padding ? 0 : struct_bits(*field, luaL_checknumber(lua, ++argument));
      for (size_t i = 0; i < field->size; ++i) add(field->weight(i) < 8 ? bits >> (8 * field->weight(i)) : 0);
    }
  }
  luaL_pushresult(&out);
  return 1;
}

// Pushes the field at the start of `data`, and returns its size. Earlier fields are above index 2.
size_t push_struct_field(lua_State* lua, StructField field, std::string_view data) {
  using enum StructField::Kind;
  if (field.kind == terminated) {
    const size_t end = data.find('\0');
    if (end == std::string_view::npos) luaL_error(lua, "unfinished string in data");
    push_text(lua, data.substr(0, end));
    return end + 1;
  }
  if (field.kind == characters && field.size == 0) {
    if (lua_gettop(lua) == 2 || lua_isnumber(lua, -1) == 0) luaL_error(lua, "format 'c0' needs a previous size");
    field.size = static_cast<size_t>(lua_tointeger(lua, -1));
    lua_pop(lua, 1);
  }
  luaL_argcheck(lua, field.size <= data.size(), 2, "data string too short");
  if (field.kind == characters)
    push_text(lua, data.substr(0, field.size));
  else if (field.kind != padding)
    lua_pushnumber(lua, struct_number(field, data));
  return field.size;
}

int struct_unpack(lua_State* lua) {
  StructFormat format(lua);
  const auto data = check_text(lua, 2);
  const auto position = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, position > 0, 3, "offset must be 1 or greater");
  lua_settop(lua, 2);
  auto offset = static_cast<size_t>(position - 1);
  while (const auto field = format.next()) {
    offset += field->gap_at(offset);
    luaL_argcheck(lua, offset <= data.size(), 2, "data string too short");
    luaL_checkstack(lua, 4, "too many results");
    offset += push_struct_field(lua, *field, data.substr(offset));
  }
  lua_pushnumber(lua, static_cast<double>(offset + 1));
  return lua_gettop(lua) - 2;
}

int struct_size(lua_State* lua) {
  using enum StructField::Kind;
  size_t size = 0;
  StructFormat format(lua);
  while (const auto field = format.next()) {
    luaL_argcheck(lua, field->kind != terminated, 1, "option 's' has no fixed size");
    luaL_argcheck(lua, field->kind != characters || field->size > 0, 1, "option 'c0' has no fixed size");
    size += field->gap_at(size) + field->size;
  }
  lua_pushnumber(lua, static_cast<double>(size));
  return 1;
}

}  // namespace

int open_struct(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {
      {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {nullptr, nullptr}};
  luaL_register(lua, "struct", kFunctions);
  return 1;
}

}  // namespace cantle::respgate
