// The errors that usually go away without an operator, so that the same request may succeed later.
//
// They include outcome_unknown: exclude it unless the request is safe to repeat. A caller that needs other codes states
// the difference next to the call. lib/client/retry.h decides when and where a read or write is sent again.
#pragma once

#include <algorithm>
#include <initializer_list>

#include "lib/common/base/result.h"

namespace cantle::base {

constexpr bool is_retryable(Code code) {
  return code == Code::stale_route || code == Code::not_leader || code == Code::unavailable ||
         code == Code::no_quorum || code == Code::catching_up || code == Code::overloaded ||
         code == Code::outcome_unknown;
}

constexpr bool is_retryable_except(Code code, std::initializer_list<Code> excluded) {
  return is_retryable(code) && !std::ranges::contains(excluded, code);
}

// For requests to one particular server, where an error about a partition is that server's answer.
constexpr bool is_server_retryable(Code code) {
  return is_retryable_except(code, {Code::stale_route, Code::not_leader, Code::no_quorum, Code::catching_up});
}

}  // namespace cantle::base
