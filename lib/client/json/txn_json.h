// Transactions as JSON, for partc txn and POST /v1/txn. cantle-guide(7), TRANSACTIONS, has the format.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/client/txn_builder.h"

namespace cantle::client {

struct TxnInput : TxnBuilder {
  std::vector<std::string> places{};  // of each operation: "line 3" or "element 3"
};

// Whether the elements of an array keep the white space between their tokens. partc load drops it.
enum class ArraySpace : uint8_t { keep, drop };
// `text` is as for for_each_json_item(). An error names the first bad line or element.
base::Result<TxnInput> parse_txn_json(std::string_view text, std::string_view syntax_hint,
                                      ArraySpace space = ArraySpace::keep);
// The same with the limits of a large transaction.
base::Result<TxnInput> parse_large_txn_json(std::string_view text, std::string_view syntax_hint, ArraySpace space);

// For a reply that is not committed: condition_failed, with the check's place and its key's state.
base::Error failed_check_error(const TxnInput& input, const model::TxnReply& reply);

// One JSON object. If a check failed, it also has the fields of an error.
std::string txn_outcome_json(const TxnInput& input, const TxnOutcome& outcome);

// The operation that checks that a lock is still held. `key` includes its point, and `value` is Lock::value().
std::string lock_check_json(const std::string& table, std::string_view key, size_t dimensions, std::string_view value);

}  // namespace cantle::client
