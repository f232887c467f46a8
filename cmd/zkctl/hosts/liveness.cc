#include "cmd/zkctl/hosts/liveness.h"

#include <algorithm>
#include <cstdio>

#include "cmd/zkctl/poll.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::zkctl {
namespace {

constexpr base::Duration kLivenessProbeTimeout = std::chrono::seconds(2);
constexpr base::Duration kLivenessProbeEvery = std::chrono::milliseconds(200);

}  // namespace

base::Result<std::vector<model::ServerId>> silent_servers(Tool& tool, const std::vector<model::ServerId>& servers) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::map<model::ServerId, base::Result<base::Nothing>> replies;
  Poll poll(tool, kLivenessProbeTimeout);
  for (const auto& [id, node] : nodes)
    if (node.live() && (servers.empty() || std::ranges::count(servers, id) != 0))
      poll.ask(node, kRpc.access_status, "", replies);
  poll.wait();
  std::vector<model::ServerId> silent;
  for (const auto& [id, reply] : replies)  // a refusal is an answer too
    if (!reply && reply.error().code != base::Code::denied && reply.error().code != base::Code::invalid)
      silent.push_back(id);
  return silent;
}

base::Status await_liveness(Tool& tool, const std::vector<model::ServerId>& servers, base::Duration timeout) {
  const auto began = tool.loop().refresh_now();
  TRY_ASSIGN(auto silent, silent_servers(tool, servers));
  const auto state = [&] { return "no answer from " + join(silent, ", ") + ", still registered"; };
  if (!silent.empty()) std::fprintf(stderr, "zkctl: %s; waiting for the session to expire\n", state().c_str());
  while (!silent.empty()) {
    const auto waited = tool.loop().refresh_now() - began;
    if (waited >= kSessionExpiryMax) {
      std::fprintf(stderr, "zkctl: warning: %s and so treated as running; check the network\n", state().c_str());
      break;
    }
    if (waited >= timeout)
      return base::fail(base::Code::cancelled, state() + "; nothing was changed; retry with a longer --timeout");
    tool.loop().run_for(kLivenessProbeEvery, [] { return false; });
    TRY_ASSIGN(silent, silent_servers(tool, silent));
  }
  return base::ok();
}

}  // namespace cantle::zkctl
