// Additions to error messages that tell the user how to get past a refusal. The released text stays in front, because
// programs may match it.
#pragma once

#include <string>
#include <string_view>

#include "lib/common/base/bytes.h"
#include "lib/common/base/result.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/common/model/record.h"

namespace cantle::client {

constexpr std::string_view kQuorumTableHint = "; use a table created with zkctl table create --replication quorum";

inline base::Error push_table_error(const std::string& requirement, const std::string& table) {
  return {base::Code::invalid, requirement + "; " + table + " is a push table" + std::string(kQuorumTableHint)};
}

// The server's own refusal, without sending the value.
inline base::Error large_value_error(std::string_view value) {
  return {base::Code::too_large,
          "value has " + std::to_string(value.size()) + " bytes; the limit is " + std::to_string(model::kValueMax)};
}

// Servers report encoded Redis values without a code or detail of their own, so these two compare the text.
inline bool is_encoded_value_error(const base::Error& error) {
  return error.code == base::Code::invalid && model::phrase::has(error.text, model::redis_encoded_error().text);
}
inline bool is_encoded_scan_error(const base::Error& error) {
  constexpr std::string_view kBeforeKey = "key ";
  return error.code == base::Code::invalid &&
         model::phrase::has(error.text, model::redis_scan_error("").text.substr(kBeforeKey.size()));
}

// Names the key if a server refused its encoded Redis value. The error of a scan already does.
inline base::Error with_refused_key(base::Error error, std::string_view key) {
  if (is_encoded_value_error(error)) error.text += " (key " + base::escape(key) + ")";
  return error;
}

// `option` is how the caller's interface asks for stored records, such as --stored.
inline base::Error with_stored_hint(base::Error error, std::string_view option) {
  if (is_encoded_value_error(error) || is_encoded_scan_error(error))
    error.text.append("; to read the stored record, use ").append(option);
  return error;
}

}  // namespace cantle::client
