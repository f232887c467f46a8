// TableSnapshot: one instant of a quorum table, for a reader whose next read depends on the previous one. For example,
// an export reads the head of a Redis list and then the pages that it names.
//
// It is kept while this object exists and the client's loop runs.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lib/client/bulk.h"
#include "lib/client/scan/snapshots.h"
#include "lib/common/io/task.h"

namespace cantle::client {

class TableSnapshot;
using TableSnapshotPtr = std::shared_ptr<TableSnapshot>;

class TableSnapshot : public std::enable_shared_from_this<TableSnapshot> {
 public:
  static void open(Client& client, const std::string& table, base::Duration timeout,
                   const Done<TableSnapshotPtr>& done);
  static io::Task<TableSnapshotPtr> take(Client& client, std::string table, base::Duration timeout);  // as a task
  TableSnapshot(Client& client, HeldSnapshots::Ptr held);

  // As get_leading(). The timeout applies to each request.
  void get(std::vector<std::string> keys, size_t bytes_max, base::Duration timeout, Done<Values> done);
  // As Client::scan(), for any range and cursor.
  void scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) const;
  // As InstantScan::release() and InstantScan::standby().
  void release(const std::function<void()>& done) const { held_->release(done); }
  bool standby() const { return held_->set().standby; }

 private:
  io::Task<model::GetReply> get_one(std::string key, base::Duration timeout);

  Client& client_;
  const HeldSnapshots::Ptr held_;
  const ReadAheadOptions pages_;
};

}  // namespace cantle::client
