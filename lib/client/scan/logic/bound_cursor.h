// The cursors and page tokens that applications hold. An application may pass them to its own users, so each is bound
// to its scan's table, bounds, box and direction, and contains no key from outside that scan.
//
//   TRY_ASSIGN(request.cursor, import_cursor(request, given));
//   ... scan ...
//   return export_cursor(map, request, reply.cursor);
//
// The binding is a checksum: it detects mistakes, but anyone can compute it. A forged cursor is harmless because
// model::scan_start() keeps every scan inside its bounds. All errors are `invalid`.
#pragma once

#include <string>
#include <string_view>

#include "lib/common/model/map/buckets.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::client {

// `cursor` is a server's cursor or an InstantCursor. An empty cursor stays empty in all three functions.
std::string export_cursor(const model::Metadata& map, const model::ScanRequest& scan, std::string_view cursor);
base::Result<std::string> import_cursor(const model::ScanRequest& scan, std::string_view exported);
// import_cursor() without the check, to renew or release the cursor's snapshots. Empty if it is damaged.
std::string unbound_cursor(std::string_view exported);

// Moves a routing key forward, past names outside `keys` only, until it contains none of them. The name follows a head
// of `head_bytes`: the hash in a hash table, or the point in a spatial table.
std::string public_hash_position(const model::Interval& keys, const std::string& position,
                                 size_t head_bytes = model::kKeyHashBytes);
// Rewrites a server's stamp of a scan page so that it covers the same selected keys, and names no other key.
base::Result<std::string> export_range_stamp(size_t dimensions, std::string_view stamp);

// A page token holds only the binding and the last key that was returned.
std::string encode_page_token(const model::ScanRequest& scan, std::string_view last_key);
base::Result<std::string> decode_page_token(const model::ScanRequest& scan, std::string_view token);

}  // namespace cantle::client
