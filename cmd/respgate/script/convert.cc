#include "cmd/respgate/script/convert.h"

#include <cstdlib>

#include "cmd/respgate/script/lua_state.h"

namespace cantle::respgate {

namespace {

constexpr int kNestingMax = 100;

void push_collection(lua_State* lua, const Reply& reply, bool resp3) {
  const bool is_map = resp3 && reply.kind == Reply::Kind::map, is_set = resp3 && reply.kind == Reply::Kind::set;
  lua_newtable(lua);
  for (size_t i = 0; i < reply.items.size(); ++i) {
    LuaState::of(lua).count_step();
    if (!is_map && !is_set) lua_pushinteger(lua, static_cast<lua_Integer>(i + 1));
    push_reply(lua, reply.items[i], resp3);
    if (is_map) push_reply(lua, reply.items[++i], resp3);
    if (is_set) lua_pushboolean(lua, 1);
    lua_rawset(lua, -3);
  }
  if (is_map || is_set) wrap_in_table(lua, is_map ? "map" : "set");
}

class ReplyReader {
 public:
  ReplyReader(lua_State* lua, bool resp3) : lua_(lua), resp3_(resp3) {}

  void pop(Reply& out, int depth) {
    LuaState::of(lua_).count_step();
    const int top = lua_gettop(lua_);
    switch (lua_type(lua_, top)) {
      case LUA_TSTRING: take_text(out, Reply::Kind::bulk); break;
      case LUA_TNUMBER: out = Reply::integer(to_integer(lua_tonumber(lua_, top))); break;
      case LUA_TBOOLEAN:
        out.number = lua_toboolean(lua_, top);
        if (resp3_ || out.number != 0) out.kind = resp3_ ? Reply::Kind::boolean : Reply::Kind::integer;
        break;
      case LUA_TTABLE: read_table(out, top, depth); break;
      default: break;
    }
    bytes_ += sizeof(Reply) + out.text.size();
    lua_settop(lua_, top - 1);
  }
  size_t bytes() const { return bytes_; }

 private:
  static int64_t to_integer(double value) {
    return value >= -0x1p63 && value < 0x1p63 ? static_cast<int64_t>(value) : INT64_MIN;
  }

  void take_text(Reply& out, Reply::Kind kind) {
    out.kind = kind;
    out.text += text_at(lua_, -1);
  }

  bool has(int table, const char* name, int type) { return push_field(lua_, table, name) == type; }

  void read_table(Reply& out, int table, int depth) {
    using enum Reply::Kind;
    if (depth > kNestingMax || lua_checkstack(lua_, 16) == 0) {
      out = Reply::error("ERR reached lua stack limit");
    } else if (has(table, "err", LUA_TSTRING)) {
      take_text(out, error);
    } else if (has(table, "ok", LUA_TSTRING)) {
      take_text(out, status);
    } else if (has(table, "double", LUA_TNUMBER)) {
      out = Reply::real(lua_tonumber(lua_, -1));
    } else if (has(table, "big_number", LUA_TSTRING)) {
      take_text(out, big_number);
    } else if (has(table, "verbatim_string", LUA_TTABLE) && has(-1, "format", LUA_TSTRING) &&
               has(-2, "string", LUA_TSTRING)) {
      out.text = text_at(lua_, -2);
      out.text.resize(3, ' ');
      out.text += ':';
      take_text(out, verbatim);
    } else if (has(table, "map", LUA_TTABLE)) {
      read_pairs(out, map, depth);
    } else if (has(table, "set", LUA_TTABLE)) {
      read_pairs(out, set, depth);
    } else {
      out.kind = array;
      for (int i = 1; bytes_ <= kReplyBytesMax; ++i) {
        lua_rawgeti(lua_, table, i);
        if (lua_isnil(lua_, -1)) break;
        pop(out.items.emplace_back(), depth + 1);
      }
    }
  }

  void read_pairs(Reply& out, Reply::Kind kind, int depth) {
    out.kind = kind;
    for (lua_pushnil(lua_); bytes_ <= kReplyBytesMax && lua_next(lua_, -2) != 0;) {
      lua_pushvalue(lua_, -2);
      pop(out.items.emplace_back(), depth + 1);
      if (kind == Reply::Kind::map)
        pop(out.items.emplace_back(), depth + 1);
      else
        lua_pop(lua_, 1);
    }
  }

  lua_State* lua_;
  bool resp3_;
  size_t bytes_ = 0;
};

}  // namespace

void push_reply(lua_State* lua, const Reply& reply, bool resp3) {
  using enum Reply::Kind;
  luaL_checkstack(lua, 4, "reply");
  switch (reply.kind) {
    case null:
    case null_array: return resp3 ? lua_pushnil(lua) : lua_pushboolean(lua, 0);
    case integer:
    case boolean: return lua_pushnumber(lua, static_cast<lua_Number>(reply.number));
    case status:
    case error: push_text(lua, reply.text); return wrap_in_table(lua, reply.kind == status ? "ok" : "err");
    case real:
      if (!resp3) return push_text(lua, reply.text);
      lua_pushnumber(lua, std::strtod(reply.text.c_str(), nullptr));
      return wrap_in_table(lua, "double");
    case bulk:
    case big_number:
    case verbatim: return push_text(lua, reply.text);
    case array:
    case push:
    case sequence:
    case set:
    case map: return push_collection(lua, reply, resp3);
  }
}

void pop_reply(lua_State* lua, bool resp3, Reply& out) {
  ReplyReader reader(lua, resp3);
  reader.pop(out, 0);
  out.item_bytes = reader.bytes() - sizeof(Reply) - out.text.size();
  Reply::built_bytes += reader.bytes();
}

}  // namespace cantle::respgate
