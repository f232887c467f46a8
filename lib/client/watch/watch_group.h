// WatchGroup: the state that all watches of one client share.
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "lib/client/watch/start_gate.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/result.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::client {

class Client;

class WatchGroup {
 public:
  static constexpr size_t kWatchesMax = 16384;
  using MapDone = std::function<void(const base::Result<std::shared_ptr<const model::Metadata>>&)>;

  explicit WatchGroup(io::Loop& loop) : starts_(loop) {}

  // Counts a watch. overloaded: there are kWatchesMax.
  base::Status add();
  void remove() { count_--; }

  // Returns a map that was fetched after this call, because the client's cached one may belong to a dropped table.
  // Watches of one table share a fetch, or thousands of them would flood the servers after a failover.
  void fetch_map(Client& client, const std::string& table, MapDone done);

  StartGate& starts() { return starts_; }
  const base::Lifetime& lifetime() const { return lifetime_; }

 private:
  void begin_fetch(Client& client, const std::string& table);

  size_t count_ = 0;
  std::map<std::string, std::vector<MapDone>> next_fetch_;  // for each table with a fetch in progress
  StartGate starts_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::client
