// LoadTracker: counts the client requests of each local replica and table.
//
// record() allocates only for a replica's first request. Entries of removed replicas last until the next prune().
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>

#include "lib/common/metrics/scrape.h"
#include "lib/common/rpc/server.h"
#include "lib/control/model/load_messages.h"

namespace cantle::partd {

class LoadTracker {
 public:
  // Returns a local replica's description with zero counters, or nothing if the server has no such replica.
  using Describe = std::function<std::optional<model::PartitionLoad>(const model::PartitionId&)>;
  explicit LoadTracker(Describe describe) : describe_(std::move(describe)) {}

  // Returns the name of the request's table.
  std::string_view record(const rpc::Answered& request, base::Duration took);
  void prune();

  std::vector<model::PartitionLoad> partitions() const;
  void collect(metrics::Scrape& scrape) const;

 private:
  // Not a sum over the replicas, which would drop after a split or move.
  struct TableTotals {
    uint64_t reads = 0, writes = 0;
  };
  struct Entry {
    model::PartitionLoad load;
    std::shared_ptr<TableTotals> table;
  };
  struct IdHash {
    size_t operator()(const model::PartitionId& id) const noexcept { return id.hash(); }
  };

  Describe describe_;
  std::unordered_map<model::PartitionId, Entry, IdHash> entries_;
  std::map<std::string, std::shared_ptr<TableTotals>> tables_;
};

}  // namespace cantle::partd
