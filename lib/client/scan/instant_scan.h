// Consistent scans that read one instant: a mark leaves a snapshot at each leader, and all pages come from those.
//
// InstantScan is for a caller that reads to the end, and scan_page() for one that keeps only a cursor.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "lib/client/scan/logic/instant_cursor.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::client {

class InstantScan {
 public:
  // Null unless the request is a consistent, linearizable scan of a quorum table. `done` may be called from
  // inside the call. `memory` limits the read-ahead.
  static void open(Client& client, const MapPtr& map, const model::ScanRequest& request, base::Duration timeout,
                   size_t memory, const Done<std::shared_ptr<InstantScan>>& done);
  InstantScan(Client& client, MapPtr map, const model::Mark& mark, size_t memory);

  // As ReadAhead::scan().
  void scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done);
  // Ends the scan. Otherwise the snapshots expire some time after this object is destroyed.
  void release(const std::function<void()>& done);
  // A standby can hold part of a transaction at any instant.
  bool standby() const { return standby_; }

 private:
  Client& client_;
  const MapPtr map_;
  const ScanSnapshots snapshots_;
  const bool standby_;
  ReadAhead pages_;
  io::Timer keep_alive_;
};

// scan_full_page(), but a consistent scan reads one instant wherever InstantScan can.
void scan_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
               const Done<model::ScanReply>& done);
// release_scan() for a cursor of scan_page().
void end_paged_scan(Client& client, const std::string& table, const std::string& cursor,
                    const std::function<void()>& done);

}  // namespace cantle::client
