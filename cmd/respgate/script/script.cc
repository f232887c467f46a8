#include "cmd/respgate/script/script.h"

#include <openssl/sha.h>

#include <algorithm>
#include <cctype>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/script/lua_state.h"
#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {

// The words of the first line, which are quoted like those of an inline command. None if it is malformed.
std::optional<Args> shebang_words(std::string_view source) {
  const size_t end = source.find('\n');
  if (end == std::string_view::npos) return {};
  Parser parser;
  parser.feed(source.substr(0, end + 1));
  return parser.next().value_or(std::nullopt);
}

base::Result<unsigned> shebang_flags(std::string_view source) {
  const auto words = shebang_words(source);
  if (!words) return refuse("Invalid script shebang");
  if (words->front() != "#!lua") return refuse("Unexpected engine in script shebang: " + words->front());
  constexpr std::string_view kOption = "flags=";
  unsigned flags = 0;
  for (const auto& word : std::span(*words).subspan(1)) {
    if (!word.starts_with(kOption)) return refuse("Unknown lua shebang option: " + word);
    for (size_t at = kOption.size(); at < word.size();) {
      const auto name = word.substr(at, word.find(',', at) - at);
      if (script_flag(name) == 0) return refuse("Unexpected flag in script shebang: " + name);
      flags |= script_flag(name);
      at += name.size() + 1;
    }
  }
  return flags;
}

int append_bytecode(lua_State*, const void* bytes, size_t size, void* out) {
  static_cast<std::string*>(out)->append(static_cast<const char*>(bytes), size);
  return 0;
}

base::Result<ScriptPtr> compile_chunk(std::string_view source, std::optional<unsigned> flags, const char* chunk,
                                      const std::string& error_prefix) {
  if (source.starts_with(LUA_SIGNATURE[0])) return refuse(error_prefix + "bytecode is not allowed");
  Script script{.digest = script_digest(source), .flags = flags};
  if (source.starts_with("#!")) source.remove_prefix(source.find('\n'));
  size_t memory = 0;
  uint64_t instructions = 0;
  LuaState state(memory, instructions, [] { return true; });
  const bool ok = state.protect([&](lua_State* lua) {
    if (luaL_loadbuffer(lua, source.data(), source.size(), chunk) != 0) lua_error(lua);
    lua_dump(lua, append_bytecode, &script.bytecode);
  });
  if (!ok) return refuse(error_prefix + std::string(text_at(state.get(), -1)));
  script.bytecode.shrink_to_fit();
  return std::make_shared<const Script>(std::move(script));
}

}  // namespace

unsigned script_flag(std::string_view name) {
  const auto* found = std::ranges::find(kScriptFlags, name);
  return found == kScriptFlags.end() ? 0 : 1U << (found - kScriptFlags.begin());
}

std::string script_digest(std::string_view source) {
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  SHA1(reinterpret_cast<const unsigned char*>(source.data()), source.size(),
       reinterpret_cast<unsigned char*>(digest.data()));
  return base::to_hex(digest);
}

base::Result<ScriptPtr> compile_script(std::string_view source) {
  std::optional<unsigned> flags;
  if (source.starts_with("#!")) {
    TRY_ASSIGN(flags, shebang_flags(source));
  }
  return compile_chunk(source, flags, "@user_script", "Error compiling script (new function): ");
}

base::Result<ScriptPtr> compile_library(std::string_view source) {
  TRY(library_name(source));
  return compile_chunk(source, {}, "@user_function", "Error compiling function: ");
}

base::Result<std::string> library_name(std::string_view source) {
  if (!source.starts_with("#!")) return refuse("Missing library metadata");
  const auto words = shebang_words(source);
  if (!words) return refuse("Invalid library metadata");
  constexpr std::string_view kOption = "name=";
  std::optional<std::string> name;
  for (const auto& word : std::span(*words).subspan(1)) {
    if (!lower(word).starts_with(kOption)) return refuse("Invalid metadata value given: " + word);
    if (name) return refuse("Invalid metadata value, name argument was given multiple times");
    name = word.substr(kOption.size());
  }
  if (!name) return refuse("Library name was not given");
  TRY(check_function_name(*name));
  if (!is_word(words->front(), "#!lua")) return refuse("Engine '" + words->front().substr(2) + "' not found");
  return *name;
}

base::Status check_function_name(std::string_view name) {
  if (!name.empty() && std::ranges::all_of(name, [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; }))
    return base::ok();
  return refuse(
      "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long");
}

}  // namespace cantle::respgate
