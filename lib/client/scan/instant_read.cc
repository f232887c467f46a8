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

io::Task<MapPtr> table_map(Client& client, std::string table, ReadDeadline deadline) {
  for (;;) {
    if (auto cached = client.map_in_hand(table)) co_return cached;
    auto map = co_await io::await_result<MapPtr>([&](const auto& done) { client.with_map(table, {}, done); });
    if (Cancellation::current().cancelled()) co_return base::fail(Cancellation::error());
    if (!map && map.error().code == base::Code::outcome_unknown) map.error().code = base::Code::unavailable;
    if (map || !base::is_retryable(map.error().code) || deadline.passed()) co_return map;
    co_await io::sleep(client, kMapRefreshMin);
  }
}

MapPtr map_with_other_replication(const Client& client, const model::Metadata& map) {
  auto current = client.map_in_hand(map.name);
  return current && current->replication != map.replication ? current : nullptr;
}

}  // namespace cantle::client
