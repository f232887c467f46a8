#include "cmd/zkctl/txn_drain.h"

#include <cstdio>
#include <set>

#include "cmd/zkctl/poll.h"
#include "lib/base/printable.h"
#include "lib/model/key_mapping.h"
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

base::Instant wait_for_transactions(Tool& tool, const std::string& table) {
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
    if (!finished) return now;  // denied; the drop probably is too, so any warning can wait
    if (*finished) return now + model::kTxnDrainTime;
    tool.pause(std::chrono::milliseconds(50));
  }
  return {};
}

void warn_not_drained(const std::string& table) {
  std::fprintf(stderr,
               "warning: cannot confirm that the transactions of table %s have finished; any whose first key is in it "
               "may be applied only in part to other tables, whose servers then log txn-discarded; see cantle-txn(7)\n",
               table.c_str());
}

// Asks all servers, because the locks in other tables name a transaction even if its home partition is down.
void name_transactions(Tool& tool, const std::string& table) {
  const auto nodes = tool.nodes();
  if (!nodes) return;
  std::map<model::ServerId, base::Result<model::TxnDrainReply>> replies;
  Poll poll(tool, kDrainWait);
  for (const auto& [id, node] : *nodes)
    if (node.live() && node.active->role == coord::Role::partd)
      poll.ask(node, "txn.drain", wire::encode(model::TxnDrainRequest{table}), replies);
  poll.wait();
  LockNames names(tool);
  std::map<model::AttemptId, std::set<std::string>> locks;
  std::set<model::AttemptId> committed;
  for (const auto& [id, reply] : replies) {
    if (!reply) continue;
    for (const auto& one : reply->at_risk) {
      locks[one.attempt].insert(names.describe(one.lock));
      if (one.committed) committed.insert(one.attempt);
    }
    if (reply->unlisted != 0)
      std::fprintf(stderr, "warning: %s has %s more locks of unfinished transactions than are listed\n",
                   id.name.c_str(), std::to_string(reply->unlisted).c_str());
  }
  for (const auto& [attempt, keys] : locks)
    for (const auto& key : keys)
      std::fprintf(stderr, "warning: transaction %s %s committed, and may lose its write to %s\n",
                   to_string(attempt).c_str(), committed.contains(attempt) ? "has" : "may have", key.c_str());
}

}  // namespace

base::Instant drain_transactions(Tool& tool, const std::string& table) {
  const auto until = wait_for_transactions(tool, table);
  if (until != base::Instant{}) return until;
  warn_not_drained(table);
  name_transactions(tool, table);
  return until;
}

bool confirm_drained(Tool& tool, const std::string& table, base::Instant drained_until) {
  if (tool.loop().refresh_now() < drained_until) return true;
  if (drained_until != base::Instant{}) warn_not_drained(table);
  return false;
}

std::string LockNames::describe(const model::TxnKey& lock) {
  const auto [it, is_new] = maps_.try_emplace(lock.table);
  auto& map = it->second;
  if (is_new) map = tool_.map(lock.table, kDrainCall).value_or(nullptr);
  const bool known = map && map->table == lock.table_uuid;
  return (known ? "key '" + base::escape(model::key_mapping(*map).user_key(lock.key))
                : "routing key '" + base::escape(lock.key)) +
         "' of table " + base::printable(lock.table) + (model::is_span(lock) ? " and keys after it" : "");
}

}  // namespace cantle::zkctl
