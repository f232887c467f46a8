// The declarations of methods.h as a constant array, for checks at compile time. Otherwise use all_methods().
#pragma once

#include <array>
#include <bit>

#include "lib/common/model/messages/methods.h"

namespace cantle::model {

inline constexpr auto kMethodList = std::bit_cast<std::array<MethodInfo, sizeof(Methods) / sizeof(MethodInfo)>>(kRpc);

}  // namespace cantle::model
