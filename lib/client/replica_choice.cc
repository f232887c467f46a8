#include "lib/client/replica_choice.h"

namespace cantle::client {

base::Result<ReplicaRecord> read_replica_choice(coord::SyncSession& session, const coord::Layout& at,
                                                const std::string& table) {
  const auto node = session.get(at.table(coord::table_directory(table)));
  if (!node && node.error().code == base::Code::not_found) return ReplicaRecord{};
  if (!node) return base::fail(node.error());
  const auto word = coord::Lines::parse(node->value).get("replicas");
  const auto choice = word == "automatic" ? ReplicaChoice::automatic
                      : word == "chosen"  ? ReplicaChoice::chosen
                                          : ReplicaChoice::unknown;
  return ReplicaRecord{choice, node->stat.czxid};
}

base::Status write_replica_choice(coord::SyncSession& session, const coord::Layout& at, const std::string& table,
                                  ReplicaChoice choice) {
  const std::string word = choice == ReplicaChoice::automatic ? "automatic" : "chosen";
  TRY(session.set(at.table(coord::table_directory(table)), coord::Lines().add("replicas", word).text(),
                  coord::kAnyVersion));
  return base::ok();
}

}  // namespace cantle::client
