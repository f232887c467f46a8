// KeyQueue: for each key, a client's writes whose versions are still open, in the order of the calls. Pure.
//
// A write may be sent once it is first for all its keys. It can then draw a version above those of the earlier ones,
// whatever happens to their attempts.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <set>

#include "lib/client/transport/logic/key_order.h"

namespace cantle::client {

class KeyQueue {
 public:
  using Id = uint64_t;
  struct Place {
    Id id = 0;
    KeyHashes keys{};  // empty: not in the queue
  };

  Place enter(KeyHashes keys);
  bool first(const Place& place) const;
  bool followed(const Place& place) const;
  // Returns the writes that have become first for some key.
  std::set<Id> leave(Place& place);

 private:
  absl::flat_hash_map<uint64_t, absl::InlinedVector<Id, 1>> writes_;  // by key hash
  Id last_id_ = 0;
};

}  // namespace cantle::client
