#include "cmd/zkctl/txn_drain.h"

#include <cstdio>
#include <set>

#include "lib/model/txn_peer_messages.h"
#include "lib/wire/codec.h"

namespace cantle::zkctl {

void drain_transactions(Tool& tool, const std::string& table) {
  constexpr base::Duration kWait = std::chrono::seconds(5), kCall = std::chrono::seconds(1);
  const auto cluster = tool.cluster();
  if (!cluster || cluster->format < model::kTxnFormat) return;
  const auto map = tool.map(table, kWait);
  const auto nodes = tool.nodes();
  if (!map || !nodes || (*map)->replication != model::Replication::quorum) return;
  // A leader is live, so the servers that are down can be left out.
  std::set<model::ServerId> servers;
  for (const auto& partition : (*map)->partitions)
    for (const auto& a : partition.assignments)
      if (const auto node = nodes->find(a.server); node != nodes->end() && node->second.live())
        servers.insert(a.server);
  const auto deadline = tool.loop().refresh_now() + kWait;
  const auto params = wire::encode(model::TxnDrainRequest{table});
  bool known = !servers.empty();
  // A server that has answered starts no more attempts, and has a decision for each that is unfinished.
  while (!servers.empty() && tool.loop().refresh_now() < deadline) {
    std::erase_if(servers, [&](const model::ServerId& server) {
      const auto bytes = tool.ask(server, "txn.drain", params, kCall);
      const auto reply = bytes ? wire::decode<model::TxnDrainReply>(*bytes) : base::fail(bytes.error());
      known = known && reply.has_value();
      return !reply || reply->unfinished == 0;
    });
    if (!servers.empty()) tool.pause(std::chrono::milliseconds(50));
  }
  if (!known || !servers.empty())
    std::fprintf(
        stderr,
        "warning: cannot confirm that the transactions of table %s have finished; any whose first key is in it "
        "may be applied only in part to other tables; see cantle-txn(7)\n",
        table.c_str());
}

}  // namespace cantle::zkctl
