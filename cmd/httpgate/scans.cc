#include "cmd/httpgate/scans.h"

#include <algorithm>

#include "cmd/httpgate/json_lines.h"
#include "lib/model/default_levels.h"
#include "lib/model/key_mapping.h"
#include "lib/model/scan_filter.h"

namespace cantle::httpgate {

namespace {

constexpr uint32_t kPageBytes = uint32_t{256} << 10;
constexpr uint64_t kPageRecords = 2000;

// The first key after all keys with this prefix; empty if there is none.
std::string end_of_prefix(std::string prefix) {
  prefix.erase(prefix.find_last_not_of('\xff') + 1);
  if (!prefix.empty()) prefix.back() = static_cast<char>(static_cast<unsigned char>(prefix.back()) + 1);
  return prefix;
}

void fetch_page(const CallPtr& call, model::ScanRequest request, uint64_t left) {
  request.limit = static_cast<uint32_t>(std::min(left, kPageRecords));
  call->client().scan(request, call->command.timeout,
                      [call, request, left](const base::Result<model::ScanReply>& page) mutable {
                        if (!page) return call->fail(page.error());
                        std::string lines;
                        for (const auto& record : page->records)
                          lines += record_line(record, call->dimensions(), request.keys_only);
                        left -= std::min<uint64_t>(left, page->records.size());
                        call->stream(lines);
                        if (left == 0 || page->cursor.empty()) return call->exchange().end_stream();
                        request.cursor = page->cursor;
                        call->exchange().when_writable([call, request, left] { fetch_page(call, request, left); });
                      });
}

}  // namespace

base::Status start_scan(const CallPtr& call) {
  const auto& c = call->command;
  const bool range = !c.begin.empty() || !c.end.empty();
  if (range && !c.prefix.empty()) return base::fail(base::Code::invalid, "prefix cannot be combined with begin or end");
  if (call->dimensions() > 0 && (range || !c.prefix.empty()))
    return base::fail(base::Code::invalid, "a spatial table is not ordered by key; use the parameter box");
  if (!c.point.empty() && c.after.empty())
    return base::fail(base::Code::invalid, "a scan takes point only together with after; use box to select points");

  model::ScanRequest request;
  request.table = c.table;
  request.begin = range ? c.begin : c.prefix;
  request.end = range ? c.end : end_of_prefix(c.prefix);
  if (!c.box.empty()) request.box = c.box;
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
