#include "cmd/httpgate/scans.h"

#include <algorithm>

#include "cmd/httpgate/json_lines.h"
#include "lib/client/bulk.h"
#include "lib/client/scan_release.h"
#include "lib/client/scanned_table.h"
#include "lib/model/default_levels.h"
#include "lib/model/key_mapping.h"
#include "lib/model/scan_filter.h"

namespace cantle::httpgate {

namespace {

constexpr uint32_t kPageBytes = uint32_t{256} << 10;
constexpr uint64_t kPageRecords = 2000;

void fetch_page(const CallPtr& call, model::ScanRequest request, uint64_t left) {
  request.limit = static_cast<uint32_t>(std::min(left, kPageRecords));
  call->client().scan(request, call->command.timeout,
                      [call, request, left](const base::Result<model::ScanReply>& page) mutable {
                        if (!page) return call->fail(page.error());
                        const auto same = client::check_scanned_table(call->client(), request.table, call->map->table,
                                                                      call->map->keyspace, request.cursor.empty());
                        if (!same) return call->fail(same.error());
                        if (auto map = call->client().map_in_hand(request.table)) call->map = std::move(map);
                        std::string lines;
                        for (const auto& record : page->records)
                          lines += record_line(record, call->dimensions(), request.keys_only);
                        left -= std::min<uint64_t>(left, page->records.size());
                        // Frees the snapshot of a consistent scan that reaches its limit or loses its reader.
                        const auto release = [call, cursor = page->cursor] {
                          client::release_scan(call->client(), call->command.table, cursor);
                        };
                        call->stream(lines);
                        if (request.consistent && call->exchange().closed()) return release();
                        if (request.consistent) call->exchange().on_closed(release);
                        if (left == 0 || page->cursor.empty()) return call->exchange().end_stream();
                        request.cursor = page->cursor;
                        call->exchange().when_writable([call, request, left] { fetch_page(call, request, left); });
                      });
}

}  // namespace

base::Result<model::ScanRequest> selected_range(const Call& call) {
  const auto& c = call.command;
  const bool range = !c.begin.empty() || !c.end.empty();
  if (range && !c.prefix.empty()) return base::fail(base::Code::invalid, "prefix cannot be combined with begin or end");
  if (call.dimensions() > 0 && (range || !c.prefix.empty()))
    return base::fail(base::Code::invalid, "a spatial table is not ordered by key; use the parameter box");
  auto request = client::prefix_range(c.table, c.prefix);
  if (range) {
    request.begin = c.begin;
    request.end = c.end;
  }
  if (!c.box.empty()) request.box = c.box;
  return request;
}

base::Status start_scan(const CallPtr& call) {
  const auto& c = call->command;
  if (!c.point.empty() && c.after.empty())
    return base::fail(base::Code::invalid, "a scan takes point only together with after; use box to select points");

  TRY_ASSIGN(auto request, selected_range(*call));
  request.reverse = c.reverse;
  request.keys_only = c.keys_only;
  request.consistent = c.consistent;
  request.bytes = kPageBytes;
  request.level =
      c.level == model::Level::unspecified ? model::default_read_level(*call->map, model::Level::majority) : c.level;
  if (!c.after.empty()) {
    TRY_ASSIGN(const auto key, call->stored_key(c.after));
    request.cursor = model::cursor_after(model::key_mapping(*call->map), request, key);
  }
  fetch_page(call, std::move(request), c.limit == 0 ? UINT64_MAX : c.limit);
  return base::ok();
}

}  // namespace cantle::httpgate
