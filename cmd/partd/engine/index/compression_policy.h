// Which tables, or which extents, store new values compressed.
#pragma once

#include <set>

#include "lib/store/index/value_codec.h"

namespace cantle::store {

template <class Id>
struct CompressionPolicy {
  std::set<Id> exempt{};

  Compression of(const Id& id) const { return exempt.contains(id) ? Compression::none : Compression::zstd; }
};

}  // namespace cantle::store
