#include "cmd/partc-backup/backup/ranges/push_positions.h"

#include <map>

#include "lib/common/base/bytes.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::backup {
namespace {

constexpr base::Duration kPositionTimeout = std::chrono::seconds(5);

struct ReplicaPositions {
  std::map<std::pair<model::ServerId, model::Interval>, std::string> found;
  size_t pending = 0;

  void add(const model::ServerId& server, const model::WatchReply& reply) {
    for (const auto& result : reply.results) {
      const auto& position = result.position;
      if (result.error || !result.caught_up || !position.source || !position.lsn) continue;
      found[{server, position.keys}] = to_string(*result.caught_up) + " " + to_string(position.source->incarnation) +
                                       " " + std::to_string(position.source->generation) + " " +
                                       to_string(*position.lsn);
    }
  }
};

std::shared_ptr<ReplicaPositions> ask_replicas(client::Client& client, const model::Metadata& map) {
  std::map<model::ServerId, std::vector<model::WatchRequest>> requests;
  for (const auto& partition : map.partitions)
    for (const auto& replica : partition.assignments) {
      auto& own = requests[replica.server];
      if (own.empty() || own.back().positions.size() == model::WatchPosition::kListMax)
        own.push_back({map.name, map.table, "", {}, 0, 0, model::timeline_of(map)});
      own.back().positions.emplace_back().keys = partition.interval;
    }
  auto positions = std::make_shared<ReplicaPositions>();
  client.loop().refresh_now();
  for (const auto& own : requests)
    for (const auto& request : own.second) {
      positions->pending++;
      client.call(own.first, kRpc.watch, wire::encode(request), kPositionTimeout,
                  [positions, server = own.first](const base::Result<std::string_view>& bytes) {
                    positions->pending--;
                    if (!bytes) return;
                    if (const auto reply = wire::decode<model::WatchReply>(*bytes)) positions->add(server, *reply);
                  });
    }
  client.loop().run_for(kPositionTimeout, [&] { return positions->pending == 0; });
  return positions;
}

std::optional<uint64_t> hash_of(const model::Partition& partition, const ReplicaPositions& positions,
                                std::string text) {
  for (const auto& replica : partition.assignments) {
    const auto found = positions.found.find({replica.server, partition.interval});
    if (found == positions.found.end() || !model::answers_reads(replica.state) ||
        model::given_up(partition, replica.id))
      return std::nullopt;
    text += "\n" + replica.server.name + " " + to_string(replica.id) + " " + found->second;
  }
  return base::hash128(text).low;
}

}  // namespace

proto::watch::Cursor push_positions(client::Client& client, const model::Metadata& map, const std::string& salt) {
  const auto replicas = ask_replicas(client, map);
  proto::watch::Cursor cursor{map.table, "", {}, model::timeline_of(map)};
  for (const auto& partition : map.partitions)
    cursor.positions.push_back({partition.interval, model::Lsn{}, {}, {}, {}, hash_of(partition, *replicas, salt)});
  return cursor;
}

}  // namespace cantle::backup
