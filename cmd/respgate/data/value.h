// The value of a Redis key, and its encoding. lib/design/redis.md specifies the format.
//
// A value is stored either flat, as one record that every release reads, or as a head with pages.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "cmd/respgate/data/hash.h"
#include "cmd/respgate/data/list.h"
#include "cmd/respgate/data/long_string.h"
#include "cmd/respgate/data/members.h"
#include "cmd/respgate/data/schedule.h"
#include "cmd/respgate/data/sorted_set.h"
#include "cmd/respgate/data/stream.h"
#include "cmd/respgate/tree/page_writer.h"
#include "lib/redis/head.h"

namespace cantle::respgate {

// Move-only. A std::string may have any length; save_value() converts it to a LongString if it must.
// Only the gateway's own keys hold a Schedule.
using Value = std::variant<std::monostate, std::string, Hash, List, Set, SortedSet, Stream, LongString, Schedule>;

// An empty hash, list, set or sorted set is the same as no value.
bool is_present(const Value& value);
std::string_view type_name(const Value& value);  // as TYPE reports it
size_t memory_of(const Value& value);            // an estimate of the bytes in memory
uint64_t stored_bytes(const Value& value);       // an estimate from a few pages
TreeId tree_of(const Value& value);              // 0 unless it was stored with pages
// Reads no pages. Saving the copy reads the original's, so it must precede the commit that changes the original.
Value copy_value(const Value& value);

// A record that is not a well-formed collection, head or escaped string is a string. Reads no pages.
Value decode_value(std::string_view record, PageSource& source);

// The flat encoding, whatever its size. The value must be present, and not a stream or a hash with field TTLs.
std::string encode_value(const Value& value);

// The sizes up to which values are stored flat. Readers accept any size in either form.
constexpr size_t kFlatBytesMax = size_t{4} << 10;     // a collection
constexpr size_t kSmallStringMax = size_t{32} << 10;  // a partially written string

struct SavedValue {
  std::optional<std::string> record{};  // nothing: delete the key
  // Keys of pages that `record` no longer reaches. Delete any of them in or after its commit; the sweeper frees the
  // rest.
  std::vector<std::string> freed{};
};
// Encodes the value as a record, and passes the changed pages to `target` one by one. Afterwards the value holds only
// its roots in memory and reads the new pages from the source. Repeated staged saves therefore build a value of any
// size in bounded memory. `record_max` is 32 KiB or more.
SavedValue save_value(Value& value, const PageTarget& target, size_t record_max);
// What save_value() would produce, including the record but not its key or the owner record.
PageTotals unsaved_totals(const Value& value, size_t record_max);

}  // namespace cantle::respgate
