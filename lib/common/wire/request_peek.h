// Reads and changes single fields of an encoded client request without decoding the rest. The request's handler still
// has to validate it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/base/time.h"
#include "lib/common/wire/msgpack.h"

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
// Whether a `batch` request stands for a transaction; see model::kTxnBatchField.
bool is_txn_batch(std::string_view params);
struct PeekedList {
  uint32_t count = 0;  // as the message claims; zero if the field is missing
  Reader items;
};
PeekedList peek_list(std::string_view params, std::string_view field);
// The field `stored`. It defaults to true in a request that names a table's UUID, because gateways and tools do that
// and need the stored records.
bool wants_stored(std::string_view params, bool has_table_uuid);
bool wants_stored(std::string_view params);  // of a get, scan or write
// Sets `stored` to false in a request that lacks the field.
void decline_stored(std::string& params);

}  // namespace cantle::wire
