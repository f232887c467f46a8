// ReadAhead: Client::scan() for a caller that reads many pages. It reads later partitions in parallel and returns the
// pages in their usual order (logic/scan_schedule.h).
//
//   ReadAhead ahead(client);
//   ahead.scan(request, timeout, done);   // then again with the page's cursor; one call at a time
//
// A page may have been read before the call that returns it, but never before the scan's first call. A request that
// does not continue the previous page starts a new scan. A consistent scan reads ahead only with `snapshot_bounds`, or
// if it is a backup.
//
// Ownership: `done` may own this object. It is not called once this object or the client is gone.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/scan/logic/page_store.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/task.h"

namespace cantle::client {

constexpr size_t kReadAheadBytes = size_t{16} << 20;
constexpr size_t kGatewayReadAhead = size_t{2} << 20;

struct ReadAheadOptions {
  // Replaces Client::scan().
  std::function<void(model::ScanRequest, base::Duration, Done<model::ScanReply>)> source{};
  // Replaces the client's cached map. Without it, a scan fails with conflict if its table is recreated.
  MapPtr map{};
  // If `source` reads snapshots that already exist: their first routing keys, sorted. No page is then read twice.
  std::vector<std::string> snapshot_bounds{};
  size_t memory = kReadAheadBytes;
  // For the pages that do not fit in `memory`. It must outlive the ReadAhead.
  PageStore* store = nullptr;
};

class ReadAhead {
 public:
  explicit ReadAhead(Client& client, ReadAheadOptions options = {});
  ReadAhead(const ReadAhead&) = delete;
  ReadAhead& operator=(const ReadAhead&) = delete;

  void scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done);
  // Ends the scan and releases the snapshots that a backup has opened, which takes until idle().
  void stop();
  bool idle() const;

 private:
  class Scan;
  Client& client_;
  ReadAheadOptions options_;
  std::shared_ptr<Scan> scan_;
  std::vector<std::shared_ptr<Scan>> stopping_;
  base::Lifetime lifetime_;
};

struct PageSize {
  size_t bytes = 0;  // the page ends once its keys and values reach this; 0: half of the request's `bytes`
  // Otherwise the page also ends after 2 s or before a reply that fails, and the timeout applies to all of it.
  bool exact = false;
};
// Sees each reply with the size of its keys and values, and whether it fills the page. False ends the page.
using PageObserver = std::function<bool(const model::ScanReply& reply, size_t bytes, bool fills_page)>;

// Client::scan() for a caller that keeps only a cursor between pages. It fills the page from several replies, so by
// default the page can hold 1.5 times the requested bytes. `timeout` is positive.
io::Task<model::ScanReply> scan_full_page(Client& client, ReadAheadOptions options, model::ScanRequest request,
                                          base::Duration timeout, PageSize size = {}, PageObserver observer = {});

}  // namespace cantle::client
