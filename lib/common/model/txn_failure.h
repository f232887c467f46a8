// The error of a transaction's operation that failed on its key's value, and the form in which deduplication keeps it.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/model/series.h"

namespace cantle::model {

// The detail of UNAVAILABLE if a request needs a key whose lock cannot be resolved now.
constexpr const char* kStuckLock = "locked";
// How a leader begins the text of OUTCOME_UNKNOWN. A coordinator rewords it if the write was only a lock.
constexpr const char* kMayStillCommit = "the write is in the log and may still be committed";

// The detail is the operation's index. Other errors say nothing about the data.
inline bool is_operation_error(const base::Error& error) {
  return (error.code == base::Code::invalid || error.code == base::Code::too_large) && parse_number(error.detail);
}

// The operation's number, from 1; negative for too_large. This is the value of the refusal in the log.
inline int64_t encode_operation_error(const base::Error& error) {
  const int64_t number = parse_number(error.detail).value_or(0) + 1;
  return error.code == base::Code::too_large ? -number : number;
}

inline base::Error decode_operation_error(int64_t encoded) {
  const bool too_large = encoded < 0;
  const uint64_t number = too_large ? -static_cast<uint64_t>(encoded) : static_cast<uint64_t>(encoded);
  base::Error error(
      too_large ? base::Code::too_large : base::Code::invalid,
      "operation " + std::to_string(number) + ": when this request was first evaluated, " +
          (too_large ? "the result exceeded a size limit"
                     : "the value or the sum was not a signed 64-bit decimal integer, or was an encoded Redis value"));
  error.detail = std::to_string(number - 1);
  return error;
}

}  // namespace cantle::model
