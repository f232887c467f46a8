// Operations that take many requests: multi-get, count, range delete and the list of tables.
//
// On a quorum table at a linearizable level, get_many() and count_range() return one instant, by the mechanisms of
// scan/instant_scan.h. remove_range() is not atomic.
//
// As with Client, `done` is called once, from the loop, and not at all once the client is gone. Timeouts apply to each
// request; 0 selects the client's default.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "lib/client/client.h"
#include "lib/common/model/messages/table_list.h"

namespace cantle::client {

constexpr size_t kGetManyKeysMax = 10000;
constexpr size_t kGetManyBytesMax = size_t{64} << 20;  // of values

// One element per key, in the order of `keys`; empty if the key does not exist.
using Values = std::vector<std::optional<model::GetReply>>;
// too_large: over one of the limits above. A caller with little memory can lower the second.
void get_many(Client& client, const std::string& table, std::vector<std::string> keys, const ReadOptions& options,
              Done<Values> done, size_t bytes_max = kGetManyBytesMax);

// Calls `done` from the loop, with not_found for an absent key. `bulk` is as in ReadOptions.
using GetOne = std::function<void(const std::string& key, bool bulk, Done<model::GetReply> done)>;
// Reads keys concurrently until their values have `bytes_max` bytes. The result belongs to the first keys, at least
// one. `keys` is not empty.
void get_leading(GetOne get, std::vector<std::string> keys, size_t bytes_max, Done<Values> done);

// Selects the keys that start with `prefix`; all keys if it is empty.
model::ScanRequest prefix_range(const std::string& table, const std::string& prefix);

struct RangeOptions {
  base::Duration timeout{0};
  // Called after each page with the count so far. Returning false ends the operation with unavailable.
  std::function<bool(uint64_t)> progress{};
  // remove_range only:
  bool dry_run = false;  // count the records and delete nothing
  model::Level write_level = model::Level::unspecified;
};

// Counts the records that `range` selects with its bounds, box and cursor. Its level defaults to the table's
// read_level, or majority.
void count_range(Client& client, model::ScanRequest range, RangeOptions options, Done<uint64_t> done);

// For deletes: a range without a bound or a box is invalid, because it usually comes from an unset variable.
base::Status check_bounded(const model::ScanRequest& range);

// Deletes the records that `range` selects, if it passes check_bounded(), and returns their number. Its level defaults
// to majority. An error's text says how many records were deleted; the operation can be repeated.
void remove_range(Client& client, model::ScanRequest range, RangeOptions options, Done<uint64_t> done);

// The tables that the client may read or write, sorted by name.
void list_tables(Client& client, base::Duration timeout, Done<std::vector<model::ListedTable>> done);

}  // namespace cantle::client
