// Decodes heads, the records of Redis keys that can refer to pages. lib/design/redis.md specifies the format.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/redis/page.h"

namespace cantle::respgate {

constexpr std::string_view kValueTag = "\xff\xfeRESP";
constexpr size_t kValueHeader = kValueTag.size() + 1;
constexpr std::string_view kHeadLetters = "--HLEZXSQ";  // by index in Value

struct DecodedHead {
  TreeId tree = 0;
  std::string_view metadata{};
  std::vector<Page> roots{};
};

std::optional<DecodedHead> decode_head_body(std::string_view body);
// False if the record is certainly a string that is stored as it is.
bool is_tagged(std::string_view record);
TreeTop top_of_record(std::string_view record);  // the tree is 0 unless the record is a head with pages

// These take any record of a table with pages.
TreeTop top_of_stored(std::string_view key, std::string_view value);
TreeId tree_of_stored(std::string_view key, std::string_view value);        // of a head, page or owner; otherwise 0
std::string describe_stored(std::string_view key, std::string_view value);  // the Redis name and database, printable

}  // namespace cantle::respgate
