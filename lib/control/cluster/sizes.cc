#include "lib/control/cluster/sizes.h"

#include <algorithm>
#include <list>

#include "lib/common/io/loop.h"
#include "lib/common/io/sync_wait.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {
namespace {

constexpr base::Duration kSizesTimeout = std::chrono::seconds(2);
constexpr uint64_t kSizeStepKib = 64;  // sizes are rounded down, so that a few writes do not change a plan

void add_sizes(route::Sizes& sizes, const model::StatusReply& status) {
  for (const auto& table : status.tables)
    for (const auto& p : table.partitions) {
      auto& kib = sizes.partitions[p.id];
      kib = std::max(kib, static_cast<int64_t>(p.bytes.value_or(0) / 1024 / kSizeStepKib * kSizeStepKib));
    }
  uint64_t total = 0, free = 0;
  for (const auto& count : status.counts) {
    if (count.name == "disk_bytes") total = count.value;
    if (count.name == "disk_free_bytes") free = count.value;
  }
  if (total != 0) sizes.room[status.server] = route::room_of(total, free);
}

}  // namespace

std::vector<model::StatusReply> read_statuses(io::Loop& loop, Servers& servers, const rpc::Identity& identity,
                                              base::Duration timeout) {
  // After a timeout, the servers that are already known are asked.
  (void)io::sync_wait<base::Nothing>(loop, timeout, [&](auto done) { servers.refresh([done] { done(base::ok()); }); });
  std::vector<model::StatusReply> statuses;
  size_t finished = 0;
  std::list<rpc::Peer> peers;
  for (const auto& server : servers.all()) {
    const auto address = server.address();
    if (!server.live || server.active.role != coord::Role::partd || !address) continue;
    peers.emplace_back(loop, *address, rpc::PeerOptions{.identity = identity})
        .call(kRpc.status, wire::encode(model::StatusRequest{"", true}), timeout,
              [&](const base::Result<std::string_view>& reply) {
                ++finished;
                if (!reply) return;
                if (auto status = wire::decode<model::StatusReply>(*reply)) statuses.push_back(std::move(*status));
              });
  }
  loop.run_for(2 * timeout, [&] { return finished == peers.size(); });
  return statuses;
}

route::Sizes read_sizes(io::Loop& loop, Servers& servers, const rpc::Identity& identity) {
  route::Sizes sizes;
  for (const auto& status : read_statuses(loop, servers, identity, kSizesTimeout)) add_sizes(sizes, status);
  return sizes;
}

}  // namespace cantle::client
