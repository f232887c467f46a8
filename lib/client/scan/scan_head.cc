#include "lib/client/scan/scan_head.h"

#include <algorithm>
#include <utility>

#include "lib/common/model/scan_filter.h"

namespace cantle::client {

bool has_scan_head(const model::Metadata& map, const model::ScanRequest& request) {
  const auto keys = model::key_mapping(map).scan_interval({request.begin, request.end});
  const auto* first = model::scan_partition(map, {keys.begin, false});
  return !keys.empty() && first != nullptr && first->interval.contains(keys);
}

void scan_head(Client& client, const MapPtr& map, model::ScanRequest request, const ReadDeadline& deadline,
               Done<std::optional<ScanHead>> done) {
  request.limit = kScanHeadRecords;
  request.bytes = request.bytes == 0 ? kScanHeadBytes : std::min(request.bytes, kScanHeadBytes);
  request.level = model::Level::linearizable;
  request.brief = request.keep = true;
  const auto replied = [&client, map, done = std::move(done)](base::Result<model::ScanReply> page) {
    if (!page) return done(base::fail(std::move(page).error()));
    const bool whole = page->whole == true;
    if (whole && page->cursor.empty()) return done(ScanHead{std::move(*page), nullptr});
    const auto cursor = model::decode_cursor(page->cursor);
    if (!whole || !cursor || cursor->kept == 0) return done(std::optional<ScanHead>());
    auto rest = HeldSnapshots::hold(client, {map, {ScanSnapshot{"", cursor->server, cursor->kept}}});
    // The table may have been created again, with another keyspace.
    const auto current = client.map_in_hand(map->name);
    if (!current || current->table != map->table) return done(std::optional<ScanHead>());
    done(ScanHead{std::move(*page), std::move(rest)});
  };
  client.scan(std::move(request), deadline.left(), replied);
}

}  // namespace cantle::client
