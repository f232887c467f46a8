#include <algorithm>
#include <memory>
#include <utility>

#include "cmd/httpgate/handlers.h"
#include "cmd/httpgate/json_lines.h"
#include "lib/client/cancellation.h"
#include "lib/client/json/fields.h"
#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/client/scan/logic/tuple_prefix.h"
#include "lib/client/scan/pages.h"
#include "lib/client/scanned_table.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::httpgate {

namespace {

constexpr uint32_t kPageBytes = uint32_t{256} << 10;
constexpr uint64_t kPageRecords = 2000;
constexpr size_t kPageCursorMax = size_t{18} << 10;     // in base64, it must fit in a request line
constexpr size_t kTokenPageBytesMax = size_t{8} << 20;  // the response is buffered whole

base::Status check_page(Call& call, const base::Result<model::ScanReply>& page, bool first) {
  if (!page) return base::fail(page.error());
  TRY(client::check_scanned_table(call.client(), call.command.table, call.map->table, call.map->keyspace, first));
  if (auto map = call.client().map_in_hand(call.command.table)) call.map = std::move(map);
  return base::ok();
}

io::Task<> stream_scan(Call& call, model::ScanRequest request) {
  const auto& c = call.command;
  const auto scan = std::make_shared<client::InstantScan>(
      call.client(), client::InstantScanOptions{.limit = c.limit, .memory = client::kGatewayReadAhead});
  // Without a pending page, closing cancels this task, which releases the snapshots too.
  call.exchange().on_closed([weak = std::weak_ptr(scan), cancellation = client::Cancellation::current()] {
    cancellation.cancel();
    if (const auto open = weak.lock()) open->release();
  });
  request.bytes = kPageBytes;
  for (uint64_t left = c.limit == 0 ? UINT64_MAX : c.limit;;) {
    request.limit = static_cast<uint32_t>(std::min(left, kPageRecords));
    {  // frees the page before the wait for a slow client
      const auto page =
          co_await io::await_result<model::ScanReply>([&](const auto& done) { scan->scan(request, c.timeout, done); });
      CO_TRY(check_page(call, page, request.cursor.empty()));
      std::string lines;
      for (const auto& record : page->records) lines += record_line(record, call.dimensions(), request.keys_only);
      left -= std::min<uint64_t>(left, page->records.size());
      request.cursor = page->cursor;
      call.stream(lines);
    }
    if (left == 0 || request.cursor.empty()) co_return base::ok();
    co_await call.writable();
  }
}

void respond_with_page(Call& call, const model::ScanReply& page) {
  daemon::Json json;
  client::add_json_page(json, page, call.dimensions(), call.command.keys_only);
  call.respond({.body = json.str() + "\n"});
}

void answer_scan(const CallPtr& call, const base::Result<model::ScanReply>& page) {
  const auto& c = call->command;
  const auto valid = check_page(*call, page, c.cursor.empty());
  const bool too_long = page && page->cursor.size() > kPageCursorMax;
  if (page && (!valid || too_long || call->exchange().closed()))
    client::end_paged_scan(call->client(), c.table, client::unbound_cursor(page->cursor), [] {});
  if (!valid) return call->fail(valid.error());
  if (too_long)
    return call->fail({base::Code::too_large,
                       "the scan has too many partitions for a cursor of one instant; set limit without consistent, "
                       "or stream it with Accept: application/x-ndjson"});
  respond_with_page(*call, *page);
}

void answer_token_page(const CallPtr& call, base::Result<model::ScanReply> page) {
  if (const auto valid = check_page(*call, page, call->command.token.empty()); !valid) return call->fail(valid.error());
  page->cursor = client::from_token_text(page->cursor).value_or("");  // add_json_page() encodes it again
  respond_with_page(*call, *page);
}

base::Result<model::ScanRequest> scan_request(const Call& call) {
  const auto& c = call.command;
  TRY_ASSIGN(auto request, selected_range(call));
  request.reverse = c.reverse;
  request.keys_only = c.keys_only;
  request.consistent = c.consistent;
  request.level = c.level;
  if (c.level == model::Level::unspecified)
    request.level =
        c.consistent ? model::Level::majority : model::default_read_level(*call.map, model::Level::majority);
  if (c.consistent && !model::is_linearizable(request.level))
    return base::fail(base::Code::invalid, "level " + std::string(to_string(request.level)) +
                                               " cannot read one instant; omit level or consistent");
  TRY(model::check_scan_order(model::key_mapping(*call.map), request));
  return request;
}

}  // namespace

base::Result<model::ScanRequest> selected_range(const Call& call) {
  const auto& c = call.command;
  const bool range = !c.begin.empty() || !c.end.empty();
  if (call.dimensions() > 0 && (range || !c.prefix.empty()))
    return base::fail(base::Code::invalid, "a spatial table is not ordered by key; use the parameter box");
  const auto keys = client::select_keys(c.prefix, c.tuple_prefix, c.begin, c.end);
  model::ScanRequest request;
  request.table = c.table;
  request.begin = keys.begin;
  request.end = keys.end;
  if (!c.box.empty()) request.box = c.box;
  return request;
}

base::Status start_scan(const CallPtr& call) {
  const auto& c = call->command;
  if (!c.point.empty() && c.after.empty())
    return base::fail(base::Code::invalid, "a scan takes point only together with after; use box to select points");

  TRY_ASSIGN(auto request, scan_request(*call));
  if (!c.after.empty()) {
    TRY_ASSIGN(const auto key, call->stored_key(c.after));
    request.cursor = model::cursor_after(model::key_mapping(*call->map), request, key);
  }
  if (!c.one_object) {
    run_stream(call, stream_scan(*call, std::move(request)));
    return base::ok();
  }
  request.cursor = c.cursor.empty() ? client::export_cursor(*call->map, request, request.cursor) : c.cursor;
  request.limit = static_cast<uint32_t>(std::min<uint64_t>(c.limit, model::kScanRecordsMax));
  client::scan_bound_page(call->client(), call->map, std::move(request), c.timeout, std::bind_front(answer_scan, call));
  return base::ok();
}

base::Status start_page(const CallPtr& call) {
  const auto& c = call->command;
  TRY_ASSIGN(auto request, scan_request(*call));
  request.cursor = c.token;
  request.limit = static_cast<uint32_t>(std::min<uint64_t>(c.limit, UINT32_MAX));
  client::read_token_page(call->client(), call->map, std::move(request), c.timeout,
                          std::bind_front(answer_token_page, call), kTokenPageBytesMax);
  return base::ok();
}

}  // namespace cantle::httpgate
