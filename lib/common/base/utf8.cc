#include "lib/common/base/utf8.h"

#include <rapidjson/encodings.h>
#include <rapidjson/memorystream.h>

#include <algorithm>
#include <cstring>

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"

namespace cantle::base {
namespace {

struct Character {
  size_t size;  // 0: not valid UTF-8
  unsigned code;
};

Character character_at(std::string_view text, size_t at) {
  rapidjson::MemoryStream in(text.data() + at, text.size() - at);
  unsigned code = 0;
  if (!rapidjson::UTF8<>::Decode(in, &code)) return {0, 0xfffd};
  return {in.Tell(), code};
}

bool is_control(unsigned code) {
  return code < 0x20 || (code >= 0x7f && code < 0xa0) || (code >= 0x2028 && code <= 0x202e) ||
         (code >= 0x2066 && code <= 0x2069) || code == 0xfeff;
}

bool eight_ascii_bytes(const char* bytes) {
  uint64_t word = 0;
  std::memcpy(&word, bytes, sizeof word);
  return (word & 0x8080808080808080U) == 0;
}

}  // namespace

size_t utf8_sequence(std::string_view s, size_t at) {
  return at < s.size() && (s[at] & 0x80) != 0 ? character_at(s, at).size : 1;
}

bool is_utf8(std::string_view bytes) {
  for (size_t i = 0; i < bytes.size();) {
    const size_t n = i + 8 <= bytes.size() && eight_ascii_bytes(&bytes[i]) ? 8 : utf8_sequence(bytes, i);
    if (n == 0) return false;
    i += n;
  }
  return true;
}

std::string make_utf8(std::string_view bytes) {
  return replace_unprintable(
      bytes, [](std::string_view c, unsigned code) { return code == 0xfffd ? escape(c) : std::string(c); });
}

std::string replace_unprintable(std::string_view text,
                                const std::function<std::string(std::string_view, unsigned)>& replace) {
  std::string out;
  size_t copied = 0;
  for (size_t i = 0; i < text.size();) {
    if (text[i] >= ' ' && text[i] <= '~') {
      ++i;
      continue;
    }
    const auto c = character_at(text, i);
    const size_t size = std::max<size_t>(c.size, 1);
    if (c.size == 0 || is_control(c.code)) {
      out.append(text, copied, i - copied).append(replace(text.substr(i, size), c.code));
      copied = i + size;
    }
    i += size;
  }
  out.append(text, copied);
  return out;
}

std::string printable(std::string_view text, std::string_view keep) {
  return replace_unprintable(text, [keep](std::string_view c, unsigned) {
    return keep.find(c) == std::string_view::npos ? escape(c) : std::string(c);
  });
}

std::string_view first_characters(std::string_view text, size_t count) {
  size_t end = 0;
  for (; count > 0 && end < text.size(); --count) end += std::max<size_t>(utf8_sequence(text, end), 1);
  return text.substr(0, end);
}

std::string excerpt(std::string_view text) {
  const auto head = first_characters(text, 80);
  return std::string("'").append(printable(head)).append(head.size() < text.size() ? "...'" : "'");
}

}  // namespace cantle::base
