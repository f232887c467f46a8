// The two ways in which an application reads a scan one call at a time. Both take and return the values of
// logic/bound_cursor.h in the field `cursor`. As with Client, `done` is never called from inside the call.
#pragma once

#include <cstddef>
#include <cstdint>

#include "lib/client/client.h"

namespace cantle::client {

constexpr uint32_t kPageSizeDefault = 100, kPageSizeMax = model::kScanRecordsMax;
constexpr size_t kPageBytesMax = size_t{64} << 20;  // of keys and values

// scan_page() with a bound cursor. A page can be short or empty before the scan ends.
void scan_bound_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
                     const Done<model::ScanReply>& done);

// A page for a web application: exactly `request.limit` records (0: kPageSizeDefault) from one instant. Only the last
// page is shorter, and only its token is empty. A token is URL-safe text, holds no server state and never expires.
// invalid: `consistent` is set, the size is over kPageSizeMax, or the token is not one of this scan.
// too_large: the page would exceed `bytes_max`.
void read_token_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
                     const Done<model::ScanReply>& done, size_t bytes_max = kPageBytesMax);

}  // namespace cantle::client
