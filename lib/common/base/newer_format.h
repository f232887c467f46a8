// The error for intact data that a newer release wrote. It is not damage: nothing may be repaired, skipped or dropped
// because of it. Programs exit with status 78.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::base {

constexpr std::string_view kNewerFormatDetail = "newer-format";

inline Error newer_format(std::string_view what, uint64_t found, uint64_t supported) {
  Error error(Code::identity, std::string(what) + " has format " + std::to_string(found) +
                                  ", but this build supports formats up to " + std::to_string(supported) +
                                  "; upgrade cantle on this host");
  error.detail = kNewerFormatDetail;
  return error;
}

inline bool is_newer_format(const Error& error) { return error.detail == kNewerFormatDetail; }

}  // namespace cantle::base
