#include "lib/control/partc/pages.h"

#include <algorithm>

#include "lib/client/await.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/client/scanned_table.h"

namespace cantle::client {

PageSource pages_of(Client& client, base::Duration timeout) {
  const auto pages = std::make_shared<ReadAhead>(client);
  return [&client, pages, timeout](const model::ScanRequest& request) -> base::Result<model::ScanReply> {
    const auto before = client.map_in_hand(request.table);
    auto page =
        await<model::ScanReply>(client.loop(), timeout + std::chrono::seconds(5),
                                [&](Done<model::ScanReply> done) { pages->scan(request, timeout, std::move(done)); });
    if (page && before)
      TRY(check_scanned_table(client, request.table, before->table, before->keyspace, request.cursor.empty()));
    return page;
  };
}

base::Status walk(const PageSource& pages, model::ScanRequest request, uint64_t limit, const EachRecord& each) {
  uint64_t given = 0;
  while (true) {
    if (limit > 0) request.limit = static_cast<uint32_t>(std::min<uint64_t>(limit - given, model::kScanRecordsMax));
    TRY_ASSIGN(const auto page, pages(request));
    for (const auto& record : page.records) {
      TRY_ASSIGN(const bool more, each(record));
      if (!more || ++given == limit) return base::ok();
    }
    if (page.cursor.empty()) return base::ok();
    request.cursor = page.cursor;
  }
}

}  // namespace cantle::client
