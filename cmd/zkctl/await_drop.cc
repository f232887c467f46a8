#include "cmd/zkctl/await_drop.h"

#include <algorithm>
#include <cstdio>

#include "cmd/zkctl/poll.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::zkctl {
namespace {

constexpr base::Duration kDropConfirmTimeout = std::chrono::seconds(3);

void warn_drop_unconfirmed(const std::string& server, const std::string& table) {
  std::fprintf(stderr, "warning: %s has not confirmed the drop of table %s; writes that it still accepts are deleted\n",
               base::printable(server).c_str(), base::printable(table).c_str());
}

}  // namespace

void await_drop(Tool& tool, const std::string& table, const model::TableUuid& uuid, model::TxnSeq dropped_at) {
  auto pending = tool.nodes();
  if (!pending) return warn_drop_unconfirmed("the cluster", table);
  std::erase_if(*pending, [](const auto& n) { return !n.second.live_partd(); });
  const auto is_served = [&](const model::StatusTable& t) {
    return t.uuid == uuid && t.txnseq < dropped_at && !t.partitions.empty();
  };
  const auto deadline = tool.loop().refresh_now() + kDropConfirmTimeout;
  while (!pending->empty()) {
    std::map<model::ServerId, base::Result<model::StatusReply>> replies;
    Poll poll(tool, std::max<base::Duration>(deadline - tool.loop().refresh_now(), kDropConfirmTimeout / 10));
    for (const auto& [id, node] : *pending)
      poll.ask(node, kRpc.status, wire::encode(model::StatusRequest{table}), replies);
    poll.wait();
    for (const auto& [id, reply] : replies) {
      const bool serves = reply && std::ranges::any_of(reply->tables, is_served);
      if (serves && tool.loop().refresh_now() < deadline) continue;
      if (serves || !reply) warn_drop_unconfirmed(id.name, table);
      pending->erase(id);
    }
    if (!pending->empty()) tool.pause(std::chrono::milliseconds(20));
  }
}

}  // namespace cantle::zkctl
