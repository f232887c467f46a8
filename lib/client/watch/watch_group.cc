#include "lib/client/watch/watch_group.h"

#include <utility>

#include "lib/client/client.h"

namespace cantle::client {

base::Status WatchGroup::add() {
  if (count_ >= kWatchesMax)
    return base::fail(base::Code::overloaded, "too many watches on this client (limit " + std::to_string(kWatchesMax) +
                                                  "); close some, or watch a common prefix");
  count_++;
  return base::ok();
}

void WatchGroup::fetch_map(Client& client, const std::string& table, MapDone done) {
  const auto [entry, is_first] = next_fetch_.try_emplace(table);
  entry->second.push_back(std::move(done));
  if (is_first) begin_fetch(client, table);
}

void WatchGroup::begin_fetch(Client& client, const std::string& table) {
  client.servers().refresh(lifetime_.guard([this, &client, table] {
    const auto waiters = std::make_shared<std::vector<MapDone>>(std::exchange(next_fetch_.at(table), {}));
    const auto fetched = [this, &client, table, waiters](const base::Result<MapPtr>& map) {
      if (next_fetch_.at(table).empty())
        next_fetch_.erase(table);
      else
        begin_fetch(client, table);
      for (const auto& done : *waiters) done(map);
    };
    if (const auto* denial = client.servers().denial()) return fetched(base::fail(*denial));
    client.maps().fetch(table, nullptr, {}, kMapTimeout, lifetime_.guard(fetched));
  }));
}

}  // namespace cantle::client
