#include "lib/client/scan/instant_read.h"

#include <utility>

#include "lib/client/cancellation.h"
#include "lib/common/base/retryable.h"
#include "lib/common/model/default_levels.h"

namespace cantle::client {

bool reads_one_instant(const model::Metadata& map, model::Level level) {
  if (map.replication != model::Replication::quorum) return false;
  return model::is_linearizable(level == model::Level::unspecified ? model::default_read_level(map, level) : level);
}

void with_table_map(Client& client, const std::string& table, const ReadDeadline& deadline, const Done<MapPtr>& done) {
  if (auto map = client.map_in_hand(table)) return done(std::move(map));
  client.with_map(table, {}, [&client, table, deadline, done](base::Result<MapPtr> map) {
    if (Cancellation::current().cancelled()) return done(base::fail(Cancellation::error()));
    if (!map && map.error().code == base::Code::outcome_unknown) map.error().code = base::Code::unavailable;
    if (map || !base::is_retryable(map.error().code) || deadline.passed()) return done(std::move(map));
    client.after(kMapRefreshMin, [&client, table, deadline, done] { with_table_map(client, table, deadline, done); });
  });
}

MapPtr map_with_other_replication(const Client& client, const model::Metadata& map) {
  auto current = client.map_in_hand(map.name);
  return current && current->replication != map.replication ? current : nullptr;
}

}  // namespace cantle::client
