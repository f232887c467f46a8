// A trial run protects against Lua's matcher only if both find the same matches.
#include "cmd/respgate/script/pattern_search.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "cmd/respgate/script/lua.h"
#include "lib/common/base/random.h"

namespace cantle::respgate {
namespace {

TEST(RespPatternSearch, EndsWhereLuasMatchEnds) {
  using namespace std::string_literals;
  const std::vector<std::string> items{"a",   "b",  ".",  "%a",  "%A",    "%d",    "%z",    "%%",    "%",    "[",
                                       "]",   "^",  "$",  "?",   "*",     "+",     "-",     "(",     ")",    "()",
                                       "(.)", "%1", "%2", "\0"s, "[^a1]", "[a-b]", "[%d-]", "%bab",  "%baa", "%f[a]",
                                       "%s",  "%p", "%U", "%x",  "(a*)",  "(.-)",  "[]a]",  "%f[%z]"},
      characters{"a", "a", "b", "1", "-", "]", "^", "%", " ", "Z", "\xff", "\0"s};
  base::SeededRandom random(1);
  const auto draw = [&](const std::vector<std::string>& parts) {
    std::string text;
    for (auto count = random.below(7); count > 0; --count) text += parts[random.below(parts.size())];
    return text;
  };
  const std::unique_ptr<lua_State, decltype(&lua_close)> state(luaL_newstate(), lua_close);
  auto* lua = state.get();
  luaL_openlibs(lua);
  int matches = 0;
  for (int round = 0; round < 100'000; ++round) {
    const auto subject = draw(characters), pattern = draw(items);
    if (pattern.substr(0, pattern.find('\0')).find_first_of("^$*+?.([%-") == std::string::npos) continue;  // plain text
    const size_t from = random.below(subject.size() + 1);
    const auto found = PatternSearch(subject, pattern, true, 1'000'000).find(from);
    lua_settop(lua, 0);
    lua_getglobal(lua, "string");
    lua_getfield(lua, 1, "find");
    push_text(lua, subject);
    push_text(lua, pattern);
    lua_pushinteger(lua, static_cast<lua_Integer>(from) + 1);
    if (lua_pcall(lua, 3, 2, 0) != 0) continue;  // malformed
    const auto expected = lua_isnil(lua, -1) ? std::optional<size_t>() : lua_tointeger(lua, -1);
    ASSERT_EQ(found, expected) << testing::PrintToString(pattern) << " in " << testing::PrintToString(subject);
    matches += found ? 1 : 0;
  }
  EXPECT_GT(matches, 3000);
}

}  // namespace
}  // namespace cantle::respgate
