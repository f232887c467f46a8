// Reads and changes single fields of an encoded client request without decoding the rest. The request's handler still
// has to validate it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/base/time.h"

namespace cantle::wire {

// Empty if the request names no table.
std::string_view peek_table(std::string_view params);
// The table of a transaction's first operation.
std::string_view peek_txn_table(std::string_view params);
// With the protocol's default and maximum applied.
base::Duration peek_deadline(std::string_view params);
// Replaces a valid deadline_ms, with at least 1 ms. A request without one is left as it is.
void replace_deadline(std::string& params, base::Duration deadline);
// Zero if the field is missing.
uint64_t peek_uint(std::string_view params, std::string_view field);

}  // namespace cantle::wire
