// Makes arbitrary bytes safe to show on a terminal or in a log.
//
// Unprintable means: ASCII and C1 control characters, DEL, Unicode line separators, bidirectional overrides, the byte
// order mark, and bytes that are not valid UTF-8.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

namespace cantle::base {

// Copies `text`, replacing each unprintable character with replace(its bytes, its code point). An invalid byte has
// the code point U+FFFD.
std::string replace_unprintable(std::string_view text,
                                const std::function<std::string(std::string_view, unsigned)>& replace);

// Writes unprintable characters as %XX, except the ASCII characters in `keep`.
std::string printable(std::string_view text, std::string_view keep = {});

// The first `count` characters. An invalid byte counts as one character.
std::string_view first_characters(std::string_view text, size_t count);

// Quotes user input for an error message: printable, and shortened if it is long.
std::string excerpt(std::string_view text);

}  // namespace cantle::base
