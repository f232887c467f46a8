#include "lib/client/scan/pages.h"

#include <string>
#include <utility>

#include "lib/client/json/fields.h"
#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::client {

namespace {

void refuse_page(Client& client, const Done<model::ScanReply>& done, const base::Error& error) {
  client.defer([done, error] { done(base::fail(error)); });
}

// Replaces the request's token with a cursor, and applies the default size.
base::Status prepare_token_page(const model::Metadata& map, model::ScanRequest& request) {
  if (request.consistent)
    return base::fail(base::Code::invalid, "a page token cannot continue a snapshot; omit consistent, or use a scan");
  if (request.limit > kPageSizeMax)
    return base::fail(base::Code::invalid, "the page size " + std::to_string(request.limit) + " exceeds the limit of " +
                                               std::to_string(kPageSizeMax) + " records");
  if (request.limit == 0) request.limit = kPageSizeDefault;
  if (request.cursor.empty()) return base::ok();
  TRY_ASSIGN(const auto key, decode_page_token(request, from_token_text(request.cursor).value_or("")));
  request.cursor = model::cursor_after(model::key_mapping(map), request, key);
  return base::ok();
}

base::Result<model::ScanReply> finish_token_page(const model::ScanRequest& request, size_t bytes_max,
                                                 model::ScanReply page) {
  if (page.records.size() > request.limit) {
    page.records.resize(request.limit);
    page.cursor = to_token_text(encode_page_token(request, page.records.back().key));
  } else if (!page.cursor.empty()) {
    return base::fail(base::Code::too_large, "a page of " + std::to_string(request.limit) +
                                                 " records reaches the limit of " + std::to_string(bytes_max) +
                                                 " bytes; use a smaller size, or keys_only");
  }
  return page;
}

}  // namespace

void scan_bound_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
                     const Done<model::ScanReply>& done) {
  auto cursor = import_cursor(request, request.cursor);
  if (!cursor) return refuse_page(client, done, cursor.error());
  request.cursor = std::move(*cursor);
  scan_page(client, map, request, timeout, [&client, map, request, done](base::Result<model::ScanReply> page) {
    // The table may have been created again with another keyspace.
    const auto current = client.map_in_hand(request.table);
    if (page) page->cursor = export_cursor(current ? *current : *map, request, page->cursor);
    done(std::move(page));
  });
}

void read_token_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
                     const Done<model::ScanReply>& done, size_t bytes_max) {
  if (const auto valid = prepare_token_page(*map, request); !valid) return refuse_page(client, done, valid.error());
  auto probe = request;
  probe.limit++;  // the extra record shows whether this is the last page
  scan_records(client, std::move(probe), bytes_max, timeout,
               [request, bytes_max, done](base::Result<model::ScanReply> page) {
                 done(page ? finish_token_page(request, bytes_max, std::move(*page)) : std::move(page));
               });
}

}  // namespace cantle::client
