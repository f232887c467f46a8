// TTLs and expiry times as input files write them.
#pragma once

#include <cstdint>
#include <string_view>

#include "cmd/partc/formats/format.h"
#include "lib/common/base/result.h"

namespace cantle::client {

constexpr const char* kBadExpiryField = "field 'expires_ms' must be a Unix time in milliseconds, or 0 for never";

// The Entry::ttl_ms of a record that expires although its export does not say when, such as an etcd key with a lease.
// Pass every parsed entry through partc::settle_ttl(), which replaces it.
constexpr uint64_t kUnknownTtl = UINT64_MAX;

// The text of the expires_ms field of a dump.
base::Result<uint64_t> parse_expiry(std::string_view text);

// Sets the TTL or the expiry time of `entry` from the text of the field that --ttl-field or --expires-field names.
// A blank expiry time means never, and a blank TTL sets nothing.
base::Status set_lifetime(Entry& entry, const ParserOptions& options, std::string_view name, std::string_view text);

}  // namespace cantle::client
