// KeyMapping: converts between the keys that users see and the routing keys that are stored.
//
// Requests and replies carry user keys. Partition intervals, scan cursors, the journal and the index hold routing keys.
//   range   the key itself
//   hash    a 32-bit hash of the key, big-endian, followed by the key
//   space   the key itself, which the client has already prefixed with its point (space/point.h)
//
// Invariants
//   * user_key(routing_key(k)) == k, and a routing key is at most kRoutingKeyMax bytes.
//   * A table's mapping never changes.
#pragma once

#include <string>
#include <string_view>

#include "lib/common/model/map/metadata.h"

namespace cantle::model {

class KeyMapping {
 public:
  virtual ~KeyMapping() = default;
  // True if routing keys equal user keys, so that callers can skip the conversion.
  virtual bool is_identity() const = 0;
  virtual std::string routing_key(std::string_view key) const = 0;
  // Returns a view into the argument.
  virtual std::string_view user_key(std::string_view routing_key) const = 0;
  // The routing keys that a scan must read to find all user keys in `keys`.
  virtual Interval scan_interval(const Interval& keys) const = 0;
  // The partition boundary at which the partition holding `key` can begin.
  virtual std::string boundary(std::string_view key) const = 0;
  // Formats a partition's interval for display.
  virtual std::string describe(const Interval& interval) const = 0;
};

// The table option that names a hash table's hash function.
constexpr std::string_view kHashOption = "hash";

// The results live as long as the process.
const KeyMapping& key_mapping(const Metadata& map);
const KeyMapping& identity_mapping();

// The partition that holds a user key; null only for an invalid map.
const Partition* find_by_key(const Metadata& map, std::string_view key);

}  // namespace cantle::model
