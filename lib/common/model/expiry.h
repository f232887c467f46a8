// Expiry of records (cantle-ttl(7)).
//
// A record stores the Unix time at which it expires. The store keeps and returns it like any other record; partd turns
// the expiry into a replicated delete, so that no later clock reading can undo it.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/model/version.h"

namespace cantle::model {

constexpr uint32_t kTtlFormat = 4;
constexpr uint64_t kTtlMaxMs = uint64_t{3650} * 86400 * 1000;
constexpr uint64_t kExpiresMaxMs = 253402300799999;  // the end of the year 9999
// For JSON input. Seconds or a duration would be a time in 1970, and the put would act as a delete.
constexpr int64_t kExpiresInputMinMs = 100'000'000'000;

constexpr bool has_expired(base::WallMs expires_ms, base::WallMs now) { return expires_ms != 0 && expires_ms <= now; }
constexpr base::WallMs expiry_after(uint64_t ttl_ms, base::WallMs now) { return ttl_ms == 0 ? 0 : now + ttl_ms; }
// Messages omit the field for a record that never expires.
constexpr std::optional<uint64_t> expiry_field(base::WallMs expires_ms) {
  return expires_ms == 0 ? std::nullopt : std::optional(expires_ms);
}

// Milliseconds of "500ms", "30s", "1.5h" or "7d". A bare number is seconds. "never" gives 0. A duration of zero is
// invalid: it is usually a time left that has run out, and must not make the record permanent.
base::Result<uint64_t> parse_ttl(std::string_view text);
// The same for a table option, where zero turns the option off.
base::Result<uint64_t> parse_ttl_option(std::string_view text);

// Push tables: the version of the tombstone for an expired record. It is the same on every replica, and sorts after
// `record` but before any later write, so expiring an outdated copy cannot delete the record that replaced it.
Version expiry_version(const Version& record);
bool is_expiry_version(const Version& version);

struct Metadata;
// The table option `ttl`; 0: none.
uint64_t default_ttl_ms(const Metadata& table);

}  // namespace cantle::model
