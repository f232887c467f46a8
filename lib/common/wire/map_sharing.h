// MapSharing: while one exists, decode_metadata() on its thread decodes each file once, and later callers that have the
// file's nodes share the result. It is for a process that simulates hundreds of servers, and keeps every file until it
// is destroyed.
#pragma once

#include <map>

#include "lib/common/wire/metadata_codec.h"

namespace cantle::wire {

class MapSharing {
 public:
  MapSharing();
  ~MapSharing();
  MapSharing(const MapSharing&) = delete;
  MapSharing& operator=(const MapSharing&) = delete;

  base::Result<MetadataFile> decode(const NodeHash& root, const NodeLookup& lookup, const MetadataFile* base);

 private:
  std::map<NodeHash, MetadataFile> files_;
};

}  // namespace cantle::wire
