#include "cmd/httpgate/scans.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "cmd/httpgate/json_lines.h"
#include "lib/client/bulk.h"
#include "lib/client/json/fields.h"
#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan_release.h"
#include "lib/client/scanned_table.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::httpgate {

namespace {

constexpr uint32_t kPageBytes = uint32_t{256} << 10;
constexpr uint64_t kPageRecords = 2000;
constexpr size_t kPageCursorMax = size_t{18} << 10;  // in base64, it must fit in a request line

base::Status check_page(Call& call, const base::Result<model::ScanReply>& page, bool first) {
  if (!page) return base::fail(page.error());
  TRY(client::check_scanned_table(call.client(), call.command.table, call.map->table, call.map->keyspace, first));
  if (auto map = call.client().map_in_hand(call.command.table)) call.map = std::move(map);
  return base::ok();
}

class ScanStream : public std::enable_shared_from_this<ScanStream> {
 public:
  ScanStream(CallPtr call, model::ScanRequest request) : call_(std::move(call)), request_(std::move(request)) {}

  void start(const base::Result<std::shared_ptr<client::InstantScan>>& opened) {
    if (!opened) return call_->fail(opened.error());
    instant_ = *opened;
    if (call_->exchange().closed()) return release();
    if (request_.consistent) call_->exchange().on_closed(std::bind_front(&ScanStream::release, shared_from_this()));
    fetch();
  }

 private:
  void fetch() {
    request_.bytes = kPageBytes;
    request_.limit = static_cast<uint32_t>(std::min(left_, kPageRecords));
    const auto done = std::bind_front(&ScanStream::send, shared_from_this());
    const auto timeout = call_->command.timeout;
    instant_ ? instant_->scan(request_, timeout, done) : pages_.scan(request_, timeout, done);
  }

  void send(const base::Result<model::ScanReply>& page) {
    if (const auto valid = check_page(*call_, page, request_.cursor.empty()); !valid) return call_->fail(valid.error());
    std::string lines;
    for (const auto& record : page->records) lines += record_line(record, call_->dimensions(), request_.keys_only);
    left_ -= std::min<uint64_t>(left_, page->records.size());
    request_.cursor = page->cursor;
    call_->stream(lines);
    if (call_->exchange().closed()) return release();
    if (left_ == 0 || page->cursor.empty()) return call_->exchange().end_stream();
    call_->exchange().when_writable(std::bind_front(&ScanStream::fetch, shared_from_this()));
  }

  // Frees the snapshots of a consistent scan that reaches its limit or loses its reader.
  void release() {
    instant_ ? instant_->release({}) : client::release_scan(call_->client(), request_.table, request_.cursor);
  }

  const CallPtr call_;
  model::ScanRequest request_;
  uint64_t left_ = call_->command.limit == 0 ? UINT64_MAX : call_->command.limit;
  client::ReadAhead pages_{call_->client(), {.memory = client::kGatewayReadAhead}};
  std::shared_ptr<client::InstantScan> instant_;
};

void answer_page(const CallPtr& call, const base::Result<model::ScanReply>& page) {
  const auto& c = call->command;
  if (const auto valid = check_page(*call, page, c.cursor.empty()); !valid) return call->fail(valid.error());
  const bool too_long = page->cursor.size() > kPageCursorMax;
  if (too_long || call->exchange().closed()) client::end_paged_scan(call->client(), c.table, page->cursor, {});
  if (too_long)
    return call->fail(
        {base::Code::too_large,
         "the scan has too many partitions for consistent pages; stream it with Accept: application/x-ndjson"});
  daemon::Json json;
  client::add_json_page(json, *page, call->dimensions(), c.keys_only);
  call->respond({.body = json.str() + "\n"});
}

}  // namespace

base::Result<model::ScanRequest> selected_range(const Call& call) {
  const auto& c = call.command;
  const bool range = !c.begin.empty() || !c.end.empty();
  if (call.dimensions() > 0 && (range || !c.prefix.empty()))
    return base::fail(base::Code::invalid, "a spatial table is not ordered by key; use the parameter box");
  auto request = client::prefix_range(c.table, c.prefix);
  const auto keys = model::Interval{request.begin, request.end}.intersect({c.begin, c.end});
  request.begin = keys.begin;
  request.end = keys.end;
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
  request.level = c.level;
  if (c.level == model::Level::unspecified)
    request.level =
        c.consistent ? model::Level::majority : model::default_read_level(*call->map, model::Level::majority);
  if (!c.after.empty()) {
    TRY_ASSIGN(const auto key, call->stored_key(c.after));
    request.cursor = model::cursor_after(model::key_mapping(*call->map), request, key);
  }
  if (c.one_object) {
    if (!c.cursor.empty()) request.cursor = c.cursor;
    request.limit = static_cast<uint32_t>(std::min<uint64_t>(c.limit, model::kScanRecordsMax));
    client::scan_page(call->client(), call->map, std::move(request), c.timeout, std::bind_front(answer_page, call));
    return base::ok();
  }
  client::InstantScan::open(call->client(), call->map, request, c.timeout, client::kGatewayReadAhead,
                            std::bind_front(&ScanStream::start, std::make_shared<ScanStream>(call, request)));
  return base::ok();
}

}  // namespace cantle::httpgate
