// Which tables, or which extents, store new values compressed.
#pragma once

#include <set>

#include "lib/store/index/value_codec.h"

namespace cantle::store {

template <class Id>
struct CompressionPolicy {
  bool enabled = false;  // by the cluster format
  std::set<Id> exempt{};

  Compression of(const Id& id) const { return enabled && !exempt.contains(id) ? Compression::zstd : Compression::none; }
};

}  // namespace cantle::store
