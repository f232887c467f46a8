#include "lib/common/daemon/cli/escaped_keys.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/utf8.h"

namespace cantle::cli {
namespace {

SuspectKey g_suspect_key;

bool is_binary_key(std::string_view key) {
  return !base::is_utf8(key) || std::ranges::any_of(key, [](unsigned char c) { return c < ' '; });
}

KeyLook look_of(std::string_view key) {
  if (!key.contains('%') || is_binary_key(key)) return KeyLook::literal;
  const auto bytes = base::unescape(key);
  if (!bytes) return KeyLook::literal;
  return is_binary_key(*bytes) ? KeyLook::escaped_binary : KeyLook::escaped_text;
}

}  // namespace

void note_literal_key(std::string_view key) {
  if (const auto look = look_of(key); look > g_suspect_key.look) g_suspect_key = {std::string(key), look};
}

const SuspectKey& suspect_key() { return g_suspect_key; }

std::string escaped_hint(std::string_view key) {
  return "key " + base::excerpt(key) + " looks percent-encoded, but keys are literal; add --escaped to decode it";
}

base::Status refuse_escaped_binary(std::string_view key) {
  if (look_of(key) != KeyLook::escaped_binary) return base::ok();
  return base::fail(base::Code::usage, escaped_hint(key) + ", and then write a literal % as %25");
}

}  // namespace cantle::cli
