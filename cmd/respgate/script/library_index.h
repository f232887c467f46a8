// The stored list of function libraries. FCALL reads it on every call, and a library's code only if its digest is not
// cached. See lib/design/redis.md.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cantle::respgate {

struct LibraryEntry {
  std::string digest{};
  size_t bytes = 0;                      // of the code
  std::vector<std::string> functions{};  // in lower case
  bool operator==(const LibraryEntry&) const = default;
};
using LibraryIndex = std::map<std::string, LibraryEntry>;  // by name

std::string encode_library_index(const LibraryIndex& index);
std::optional<LibraryIndex> decode_library_index(std::string_view record);  // none if damaged

}  // namespace cantle::respgate
