// The table option that selects how partition servers store values in their indexes.
#pragma once

#include <cstdint>

namespace cantle::model {

constexpr uint32_t kCompressionFormat = 7;  // of the cluster
constexpr const char* kCompressionOption = "compression";
constexpr const char* kCompressionZstd = "zstd";
constexpr const char* kCompressionNone = "none";

}  // namespace cantle::model
