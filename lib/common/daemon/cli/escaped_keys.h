// Recognizes a key that was copied from a tool's output, such as %02acme%00, and passed without --escaped.
//
// Such an argument is still taken literally, so it names a different key. A command whose argument matches no record
// prints a hint. A key that is used as a position, such as a split key, need not match any record, so it is refused if
// it stands for binary data, which is very rarely meant as text.
#pragma once

#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::cli {

// In ascending order of certainty.
enum class KeyLook {
  literal,
  escaped_text,    // such as a%20b, which may also be part of a URL
  escaped_binary,  // it would decode to a control character or to invalid UTF-8
};

struct SuspectKey {
  std::string text;
  KeyLook look = KeyLook::literal;
};

// Call this for each key that is given without --escaped. App::add_escaped_flag() does so for its options.
void note_literal_key(std::string_view key);
// The first of the noted keys that look most like escaped ones.
const SuspectKey& suspect_key();

std::string escaped_hint(std::string_view key);
// For a key that was given without --escaped.
base::Status refuse_escaped_binary(std::string_view key);

}  // namespace cantle::cli
