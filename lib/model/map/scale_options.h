// The table options that adapt a table's layout to a large cluster.
//
// They need cluster format kScaleFormat. They leave the map's own format alone, so older clients can use the table
// again once they are unset.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace cantle::model {

constexpr uint32_t kScaleFormat = 8;
constexpr const char* kPlacementOption = "placement";
constexpr const char* kCopysetsValue = "copysets";
constexpr const char* kBucketsPerServerOption = "buckets_per_server";
constexpr const char* kSplitBytesMaxOption = "split_bytes_max";

inline bool is_scale_option(std::string_view name, std::string_view value = "") {
  return name == kBucketsPerServerOption || name == kSplitBytesMaxOption ||
         (name == kPlacementOption && value == kCopysetsValue);
}

inline bool has_scale_option(const std::map<std::string, std::string>& options) {
  return std::any_of(options.begin(), options.end(), [](const auto& o) { return is_scale_option(o.first, o.second); });
}

}  // namespace cantle::model
