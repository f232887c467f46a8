// ElectionWatches: reports new votes and leader records of this server's replicas.
//
// A table's notification queue needs only one watch and batches thousands of changes, but each listener reads the
// changes of all partitions. So if a table has many servers, each watches the znodes of its own partitions instead.
// Writers always add to the queue, so the servers need not agree on the method. Reports are hints: elections also poll.
//
// Ownership: the session and `governments` outlive it. Threads: the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/path.h"
#include "lib/common/model/map/metadata.h"
#include "lib/control/coord/governments.h"

namespace cantle::partd::quorum {

class ElectionWatches {
 public:
  static constexpr size_t kQueueServersMax = 10;
  // Of watched paths. A table that would exceed this uses its queue from then on.
  static constexpr size_t kPathBytesMax = coord::kWatchBytesMax / 2;

  using Changed = std::function<void(const std::string& distribution, const coord::Ring&)>;
  ElectionWatches(coord::Session& session, coord::Layout layout, coord::Governments& governments, model::ServerId self,
                  Changed changed)
      : session_(session),
        layout_(std::move(layout)),
        governments_(governments),
        self_(std::move(self)),
        changed_(std::move(changed)) {}

  // Call with each map, before its replicas start.
  void set_map(const model::Metadata& map);
  void add(const std::string& distribution, model::Region region);
  void remove(const std::string& distribution, model::Region region);
  void forget(const model::TableUuid& table);  // it was dropped
  // The replica has read or written this version of its leader record, so the partition's znodes exist.
  void record_seen(const std::string& distribution, model::Region region, int32_t version);
  void connected();

 private:
  struct Seen {
    int32_t version = coord::kAnyVersion;
    std::map<model::ServerId, int64_t> vote_zxids;
  };
  struct Table {
    model::TableUuid uuid;
    bool many_servers = false, over_limit = false, uses_queue = false;
    std::map<model::Region, Seen> regions;
  };
  using Key = std::pair<std::string, model::Region>;

  void choose_method(const std::string& distribution);
  Seen* find(const Key& key);  // null unless the partition is to be watched directly
  void watch_table(const std::string& distribution);
  void watch(const Key& key);
  void watch_record(const Key& key);
  void watch_votes(const Key& key);
  void read_vote(const Key& key, const std::string& path);
  coord::Watch arm(const Key& key, const std::string& path);  // null: no watch is needed
  void disarm(const std::string& path);

  coord::Session& session_;
  coord::Layout layout_;
  coord::Governments& governments_;
  model::ServerId self_;
  Changed changed_;
  std::map<std::string, Table> tables_;    // by distribution
  std::map<std::string, uint64_t> armed_;  // the number of each path's watch
  uint64_t last_watch_ = 0;
  size_t path_bytes_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum
