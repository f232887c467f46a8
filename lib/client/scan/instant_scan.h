// Scans that return one instant. This applies to a quorum table at a linearizable level, which is its default. Other
// scans are read as by read_ahead.h.
//
// The mechanism depends on the size of the read (logic/instant_plan.h): one reply needs nothing more, a small read is
// validated, and a long one takes a snapshot at each leader. A stream within one partition first tries one small
// page, for which only its leader keeps a snapshot. With `consistent`, a scan always takes snapshots.
//
// A read that loses a snapshot before it has returned a record starts again at a new instant, until its timeout. After
// that, or once it has returned a record, it fails with snapshot_too_old.
//
// `done` is called once, from the loop, and not at all once the client is gone. A timeout of 0 selects the client's
// default. A call that takes snapshots waits for its turn until the timeout, and can end up to kSnapshotGrace later.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "lib/client/scan/read_ahead.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::client {

constexpr base::Duration kSnapshotGrace = std::chrono::seconds(20);
// Other readers can hold a server's snapshots for much longer than one request may take.
constexpr int kStreamPatience = 60;

struct InstantScanOptions {
  uint64_t limit = 0;               // the caller reads at most this many records in all; 0: to the end
  size_t memory = kReadAheadBytes;  // for the read-ahead
  int patience = kStreamPatience;   // it waits for its turn to take snapshots for this many timeouts
  // For a caller that can discard the pages that it has, such as a count. If it is set, the scan also starts again
  // after it has returned records. It then calls this, and the next page is the first one of the new instant.
  std::function<void()> restarted{};
};

// For a caller that reads page after page. A timer keeps the snapshots alive, so the client's loop must run at least
// every few seconds. They are released when the scan ends, reaches its limit, fails or is destroyed.
//
//   InstantScan scan(client);
//   scan.scan(request, timeout, done);   // then again with the page's cursor; one call at a time
//
// Ownership: `done` may own this object. It is not called once this object is gone.
class InstantScan {
 public:
  explicit InstantScan(Client& client, InstantScanOptions options = {});
  ~InstantScan();
  InstantScan(const InstantScan&) = delete;
  InstantScan& operator=(const InstantScan&) = delete;

  // The first request selects the records, and may have a cursor. Later ones may change only `limit`, the size of the
  // page. A page can be empty. An object reads one scan: after an error, further calls fail.
  void scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done);
  // Ends the scan and drops a pending callback. `done` may be null. It runs once the servers have released the
  // snapshots, perhaps inside this call; a program that is about to exit waits for it.
  void release(const std::function<void()>& done = {});
  // Whether the snapshots can hold part of a transaction (model::may_be_partial()).
  // Known after the first page.
  bool standby() const;
  // The log positions of the last page's instant. Null unless the scan reads the snapshots of a mark.
  std::shared_ptr<const model::Mark> mark() const;

 private:
  class Stream;
  const std::unique_ptr<Stream> stream_;
};

// One page from one instant, for a caller that keeps only a cursor. If the request has no limit or is `consistent`,
// the cursor continues that instant: it names snapshots, which expire after model::kScanKeptIdle without a page or
// keep_paged_scan(). Otherwise the cursor holds no server state.
void scan_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
               const Done<model::ScanReply>& done);
// Whether a cursor of scan_page() names snapshots.
bool names_snapshots(std::string_view cursor);
// Restarts the idle time of those snapshots.
void keep_paged_scan(Client& client, const std::string& table, const std::string& cursor);
// Releases them. `done` is as for InstantScan::release().
void end_paged_scan(Client& client, const std::string& table, const std::string& cursor,
                    const std::function<void()>& done);

// The first `request.limit` records, from one instant. There are fewer only at the end of the range, or once their keys
// and values have reached `bytes_max`. The cursor is empty only at the end of the range, and holds no server state.
void scan_records(Client& client, model::ScanRequest request, size_t bytes_max, base::Duration timeout,
                  Done<model::ScanReply> done);

}  // namespace cantle::client
