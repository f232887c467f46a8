// TableReader: reads a live table in key order, each partition from a snapshot. Later partitions are read ahead.
//
// A quorum partition is read from its leader. For a push partition, the snapshots of all reachable replicas are merged
// and the newest version of each key wins. The position is a routing key, so splits, merges and moves cannot cause
// gaps or duplicates. The messages that Redis clients publish are omitted.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "cmd/partc-backup/backup/snapshot_scan.h"
#include "lib/control/changes/data_file.h"
#include "lib/control/cluster/rebalancer.h"

namespace cantle::backup {

class TableReader {
 public:
  // `level`: how many replicas of a push partition must be read. `timeout`: how long to retry one partition.
  TableReader(client::Client& client, client::Rebalancer& cluster, client::MapPtr map, model::Level level,
              base::Duration timeout, std::string scratch_directory)
      : client_(client),
        cluster_(cluster),
        map_(std::move(map)),
        level_(level),
        timeout_(timeout),
        spool_(client.loop(), std::move(scratch_directory)) {}
  ~TableReader() { stop_readers(); }
  TableReader(const TableReader&) = delete;
  TableReader& operator=(const TableReader&) = delete;

  bool done() const { return done_; }
  // The routing key at which the next partition, or the retry of this one, is read from.
  const std::string& position() const { return position_; }
  void seek(std::string key) {
    position_ = std::move(key);
    done_ = false;
  }
  // Passes the live records of the next partition to `sink`. Before a retry, `undo` must discard them or seek past
  // them.
  base::Status read_partition(const RecordSink& sink, const std::function<void()>& undo);

  const std::set<model::ServerId>& skipped_servers() const { return skipped_; }

 private:
  base::Status attempt(const RecordSink& sink);
  base::Result<std::vector<model::ServerId>> choose_servers();
  client::ReadAhead& reader_of(const model::ServerId& server);
  void read_replica(size_t index, const model::ScanRequest& request, base::Duration timeout,
                    client::Done<model::ScanReply> done);
  void stop_readers();
  void keep_snapshot(const model::ScanCursor& cursor);
  base::Status advance(SnapshotScan& scan);
  base::Status refresh_map();

  client::Client& client_;
  client::Rebalancer& cluster_;
  client::MapPtr map_;
  model::Level level_;
  base::Duration timeout_;
  PageSpool spool_;
  std::string position_;
  bool done_ = false;
  std::map<model::ServerId, int> failures_;  // consecutive
  std::set<model::ServerId> skipped_;
  // Reader N reads replica N of each partition in map_. Without an index, the client chooses the server.
  std::map<std::optional<size_t>, client::ReadAhead> readers_;
};

}  // namespace cantle::backup
