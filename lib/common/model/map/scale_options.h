// The table options that adapt a table's layout to a large cluster.
//
// They need cluster format kScaleFormat. They leave the map's own format alone, so older clients can use the table
// again once they are unset.
#pragma once

#include <cstdint>

namespace cantle::model {

constexpr uint32_t kScaleFormat = 8;
constexpr const char* kPlacementOption = "placement";
constexpr const char* kCopysetsValue = "copysets";
constexpr const char* kBucketsPerServerOption = "buckets_per_server";
constexpr const char* kSplitBytesMaxOption = "split_bytes_max";

}  // namespace cantle::model
