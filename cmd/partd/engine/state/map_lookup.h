// MapLookup: a hash index over a std::map that is updated for every block or record, and iterated in order only rarely.
//
// Use it with one map, and clear() it when that map loses entries. A copy starts empty, so it can be a member beside
// its map.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <map>

#include "lib/common/base/footprint.h"

namespace cantle::store {

template <class Key, class Value, class Hash = absl::Hash<Key>>
class MapLookup {
 public:
  MapLookup() = default;
  MapLookup(const MapLookup&) noexcept {}
  MapLookup& operator=(const MapLookup& other) noexcept {
    if (this != &other) clear();
    return *this;
  }
  MapLookup(MapLookup&&) noexcept = default;
  MapLookup& operator=(MapLookup&&) noexcept = default;

  // Equivalent to map[key].
  Value& in(std::map<Key, Value>& map, const Key& key) {
    Value*& value = values_[key];
    if (value == nullptr) value = &map[key];
    return *value;
  }
  void clear() { values_.clear(); }
  void prefetch(const Key& key) const { values_.prefetch(key); }
  void footprint(const Key& key, base::Footprint& f) const { f.add_entry(values_, key); }

 private:
  absl::flat_hash_map<Key, Value*, Hash> values_;
};

}  // namespace cantle::store
