// SnapshotScan: reads one server's snapshot of a partition, from a routing key to the partition's end.
// Calls run the client's loop.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "lib/client/client.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/common/model/key_mapping.h"
#include "lib/control/changes/page_spool.h"
#include "lib/control/copy/record_stream.h"

namespace cantle::backup {

class SnapshotScan {
 public:
  // `server` is the one that `pages` asks, or empty if the client chooses.
  SnapshotScan(io::Loop& loop, client::ReadAhead& pages, PageSpool& spool, const model::KeyMapping& mapping,
               model::ServerId server, model::ScanRequest request, base::Duration timeout);
  SnapshotScan(const SnapshotScan&) = delete;
  SnapshotScan& operator=(const SnapshotScan&) = delete;

  // Moves to the first or next record.
  base::Status next();
  bool done() const { return position_ >= page_.size(); }
  const client::RecordView* record() const { return done() ? nullptr : &record_; }
  // Once done: where the next partition begins, or empty after the last.
  const std::string& end() const { return cursor_.bound; }
  // Names the snapshot while the server keeps it.
  const model::ScanCursor& cursor() const { return cursor_; }
  const model::ServerId& server() const { return server_; }

 private:
  void request_page();
  base::Status receive_page();

  io::Loop& loop_;
  client::ReadAhead& pages_;
  PageSpool& spool_;
  const model::KeyMapping& mapping_;
  const bool mapped_;
  model::ServerId server_;
  model::ScanRequest request_;
  base::Duration timeout_;
  std::shared_ptr<std::optional<base::Result<model::ScanReply>>> pending_;
  std::vector<model::ScanRecord> page_;
  size_t position_ = 0;
  model::ScanCursor cursor_;
  std::string routing_key_;
  client::RecordView record_;
};

}  // namespace cantle::backup
