// The value of a Redis key, and its encoding as one record. respgate(8) specifies the format.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <variant>

namespace cantle::respgate {

using Hash = std::map<std::string, std::string>;
using List = std::deque<std::string>;
using Set = std::set<std::string>;
using SortedSet = std::map<std::string, double>;  // ordered by member, not by score
using Value = std::variant<std::monostate, std::string, Hash, List, Set, SortedSet>;

// An empty collection is the same as no value.
bool is_present(const Value& value);
std::string_view type_name(const Value& value);  // as TYPE reports it
size_t memory_of(const Value& value);            // an estimate, in bytes

std::string encode_value(const Value& value);
// A record that is not a well-formed collection or escaped string is a string.
Value decode_value(std::string_view record);

}  // namespace cantle::respgate
