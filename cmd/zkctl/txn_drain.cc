#include "cmd/zkctl/txn_drain.h"

#include <cstdio>
#include <set>

#include "lib/model/messages/txn_peer_messages.h"
#include "lib/wire/codec.h"

namespace cantle::zkctl {

namespace {

constexpr base::Duration kDrainWait = std::chrono::seconds(5), kDrainCall = std::chrono::seconds(1);

// Every server must answer, because any of them can become a leader. Each partition needs the answer of its leader,
// because a follower may lack a committed decision.
base::Result<bool> drain_once(Tool& tool, const model::Metadata& map, const std::set<model::ServerId>& servers) {
  bool finished = true;
  std::set<model::PartitionId> led;
  for (const auto& server : servers) {
    const auto bytes = tool.ask(server, "txn.drain", wire::encode(model::TxnDrainRequest{map.name}), kDrainCall);
    const auto reply = bytes ? wire::decode<model::TxnDrainReply>(*bytes) : base::fail(bytes.error());
    if (!reply && reply.error().code == base::Code::denied) return base::fail(reply.error());
    finished = finished && reply && reply->unfinished == 0;
    if (reply) led.insert(reply->led.begin(), reply->led.end());
  }
  for (const auto& partition : map.partitions) finished = finished && led.contains(partition.id);
  return finished;
}

}  // namespace

base::Instant drain_transactions(Tool& tool, const std::string& table) {
  constexpr base::Instant kForever{base::Duration::max()};
  if (const auto cluster = tool.cluster(); cluster && cluster->format < model::kTxnFormat) return kForever;
  const auto map = tool.map(table, kDrainWait);
  if (map && (*map)->replication != model::Replication::quorum) return kForever;
  const auto nodes = tool.nodes();
  if (!map || !nodes) return {};
  std::set<model::ServerId> servers;
  for (const auto& partition : (*map)->partitions)
    for (const auto& a : partition.assignments)
      if (const auto node = nodes->find(a.server); node != nodes->end() && node->second.live())
        servers.insert(a.server);
  const auto deadline = tool.loop().refresh_now() + kDrainWait;
  for (auto now = tool.loop().now(); !servers.empty() && now < deadline; now = tool.loop().refresh_now()) {
    const auto finished = drain_once(tool, **map, servers);
    if (!finished) break;
    if (*finished) return now + model::kTxnDrainTime;
    tool.pause(std::chrono::milliseconds(50));
  }
  return {};
}

void warn_unless_drained(Tool& tool, const std::string& table, base::Instant drained_until) {
  if (tool.loop().refresh_now() < drained_until) return;
  std::fprintf(stderr,
               "warning: cannot confirm that the transactions of table %s have finished; any whose first key is in it "
               "may be applied only in part to other tables; see cantle-txn(7)\n",
               table.c_str());
}

}  // namespace cantle::zkctl
