// A partition map in the format of encode_whole_map(), without the nodes that the receiver already has.
#pragma once

#include "lib/common/wire/metadata_codec.h"

namespace cantle::wire {

// `encoded`: the result of encode_next() with the receiver's file as the base.
std::string encode_map_delta(const EncodedFile& encoded);
// The result shares unchanged partitions with `base`, which may be null.
base::Result<MetadataFile> decode_map_delta(std::string_view bytes, const MetadataFile* base);

}  // namespace cantle::wire
