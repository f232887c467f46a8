// Reads the changes of a quorum table between two fixed positions from the servers' journals, in bounded space.
//
// It takes one partition at a time, so that a batch of changes touches few ranges of the backup. The end is fixed, so
// it finishes however fast the table is written, as long as the journals keep the changes.
#pragma once

#include "cmd/partc-backup/storage/storage.h"
#include "lib/control/changes/feed.h"

namespace cantle::backup {

// Runs the loop and the storage's tick until the feed is complete, fails or is `full`, or `timeout` has passed.
base::Status wait_for_feed(io::Loop& loop, storage::Storage& folder, const Feed& feed, base::Duration timeout,
                           const std::function<bool()>& full);

struct Replay {
  client::MapPtr map;
  proto::watch::Cursor from;
  uint64_t batch_bytes = 0;  // in memory and in temporary files
  base::Duration timeout{};  // for each batch
};

// Passes the changes up to `mark` to `apply`. A key's later change is in the same batch or a later one.
// feed_lost: the journals no longer have them.
base::Status replay_journals(client::Client& client, storage::Storage& folder, const Replay& replay,
                             const model::Mark& mark, const std::function<base::Status(const ChangeSet&)>& apply);

}  // namespace cantle::backup
